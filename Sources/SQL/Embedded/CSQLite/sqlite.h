#pragma once
#define SQLITE_ENABLE_PREUPDATE_HOOK
#include <sqlite3.h>

// Swift sees neither functions with variable arguments nor casts of numbers to function pointers.

/// SQLite makes a copy of a value that is bound or returned.
static inline sqlite3_destructor_type sqlite_transient(void) { return SQLITE_TRANSIENT; }

/// Whether its text may be written: 0, or an error.
static inline int sqlite_guard_schema(sqlite3 *db, int is_guarded) {
  return sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, is_guarded, (int *)0);
}

/// 0, or an error.
static inline int sqlite_stop_triggers(sqlite3 *db) {
  return sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, (int *)0);
}

/// Works within a transaction, unlike the pragma. Statements are compiled again if this changes anything.
static inline void sqlite_enforce(sqlite3 *db, int triggers, int foreign_keys) {
  sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_TRIGGER, triggers, (int *)0);
  sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_FKEY, foreign_keys, (int *)0);
}

/// No double-quoted text, no schema that clients write: 0, or an error.
static inline int sqlite_defend(sqlite3 *db) {
  int rc = sqlite3_db_config(db, SQLITE_DBCONFIG_DQS_DML, 0, (int *)0);
  if (rc == SQLITE_OK) rc = sqlite3_db_config(db, SQLITE_DBCONFIG_DQS_DDL, 0, (int *)0);
  if (rc == SQLITE_OK) rc = sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_FTS3_TOKENIZER, 0, (int *)0);
  if (rc == SQLITE_OK) rc = sqlite_guard_schema(db, 1);
  // SQLITE_BloomFilter: up to 3.40 it tells texts apart by their length, and joins lose rows where a collation has
  // 1.5 and 1.50 for the same.
  if (rc == SQLITE_OK) rc = sqlite3_test_control(SQLITE_TESTCTRL_OPTIMIZATIONS, db, 0x00080000);
  return rc;
}
