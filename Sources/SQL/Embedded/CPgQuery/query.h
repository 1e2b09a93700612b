#pragma once
#include <pg_query.h>
#include <pg_query/pg_query.pb-c.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/// What the library does when a thread first calls it, but for taking a `pthread_key_t`.
/// Returns false where this thread has been there before.
static inline bool pg_begin_thread(void) {
  extern __thread int pg_query_initialized;
  extern void MemoryContextInit(void), SetDatabaseEncoding(int);
  enum { utf8 = 6 };
  if (pg_query_initialized) return false;
  pg_query_initialized = 1;
  MemoryContextInit();
  SetDatabaseEncoding(utf8);
  return true;
}

/// Calls `visit` for each message of one kind in a tree.
static inline void pg_visit(ProtobufCMessage *message, const ProtobufCMessageDescriptor *kind,
                            void (*visit)(ProtobufCMessage *, void *), void *context) {
  if (message->descriptor == kind) visit(message, context);
  for (unsigned index = 0; index < message->descriptor->n_fields; index++) {
    const ProtobufCFieldDescriptor *field = &message->descriptor->fields[index];
    if (field->type != PROTOBUF_C_TYPE_MESSAGE) continue;
    char *place = (char *)message + field->offset, *quantifier = (char *)message + field->quantifier_offset;
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
      ProtobufCMessage **parts = *(ProtobufCMessage ***)place;
      for (size_t part = 0; part < *(size_t *)quantifier; part++) pg_visit(parts[part], kind, visit, context);
    } else if (!(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) || *(uint32_t *)quantifier == field->id) {
      ProtobufCMessage *part = *(ProtobufCMessage **)place;
      if (part) pg_visit(part, kind, visit, context);
    }
  }
}

static inline bool pg_is_same(const ProtobufCMessage *one, const ProtobufCMessage *other);

/// Whether two values of a field are the same.
static inline bool pg_is_same_value(ProtobufCType type, const char *one, const char *other) {
  switch (type) {
  case PROTOBUF_C_TYPE_MESSAGE: return pg_is_same(*(ProtobufCMessage **)one, *(ProtobufCMessage **)other);
  case PROTOBUF_C_TYPE_STRING: return strcmp(*(char **)one ?: "", *(char **)other ?: "") == 0;
  case PROTOBUF_C_TYPE_INT64:
  case PROTOBUF_C_TYPE_UINT64:
  case PROTOBUF_C_TYPE_DOUBLE: return memcmp(one, other, 8) == 0;
  default: return memcmp(one, other, 4) == 0;
  }
}

/// Whether two trees differ in nothing but the places in the text that their parts came from.
static inline bool pg_is_same(const ProtobufCMessage *one, const ProtobufCMessage *other) {
  if (!one || !other) return one == other;
  if (one->descriptor != other->descriptor) return false;
  for (unsigned index = 0; index < one->descriptor->n_fields; index++) {
    const ProtobufCFieldDescriptor *field = &one->descriptor->fields[index];
    const char *places[2] = {(char *)one + field->offset, (char *)other + field->offset};
    const char *quantifiers[2] = {(char *)one + field->quantifier_offset, (char *)other + field->quantifier_offset};
    if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
      if (*(uint32_t *)quantifiers[0] != *(uint32_t *)quantifiers[1]) return false;
      if (*(uint32_t *)quantifiers[0] != field->id) continue;
    }
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
      size_t count = *(size_t *)quantifiers[0];
      if (count != *(size_t *)quantifiers[1]) return false;
      // A list holds messages or 64-bit numbers.
      for (size_t part = 0; part < count; part++) {
        if (!pg_is_same_value(field->type, *(char **)places[0] + 8 * part, *(char **)places[1] + 8 * part)) return false;
      }
    } else if (strcmp(field->name, "location") != 0 && !pg_is_same_value(field->type, places[0], places[1])) {
      return false;
    }
  }
  return true;
}

static inline bool pg_is_same_node(const PgQuery__Node *one, const PgQuery__Node *other) {
  return pg_is_same((const ProtobufCMessage *)one, (const ProtobufCMessage *)other);
}

/// A row of one field, which is written as that field in brackets.
static inline PgQuery__RowExpr pg_brackets(PgQuery__Node **content) {
  PgQuery__RowExpr row = PG_QUERY__ROW_EXPR__INIT;
  row.row_format = PG_QUERY__COERCION_FORM__COERCE_IMPLICIT_CAST;
  row.n_args = 1;
  row.args = content;
  return row;
}

static inline const ProtobufCMessageDescriptor *pg_relation_descriptor(void) { return &pg_query__range_var__descriptor; }
static inline const ProtobufCMessageDescriptor *pg_select_descriptor(void) { return &pg_query__select_stmt__descriptor; }
static inline const ProtobufCMessageDescriptor *pg_type_name_descriptor(void) { return &pg_query__type_name__descriptor; }

static inline const ProtobufCMessageDescriptor *pg_common_table_descriptor(void) {
  return &pg_query__common_table_expr__descriptor;
}

static inline const ProtobufCMessageDescriptor *pg_column_reference_descriptor(void) {
  return &pg_query__column_ref__descriptor;
}

/// Its fields are all kinds of message that a tree can have.
static inline const ProtobufCMessageDescriptor *pg_node_descriptor(void) { return &pg_query__node__descriptor; }

/// What a node holds, of whatever kind; NULL if it is empty.
static inline ProtobufCMessage *pg_node_content(const ProtobufCMessage *message) {
  const PgQuery__Node *node = (const PgQuery__Node *)message;
  return node->node_case == PG_QUERY__NODE__NODE__NOT_SET ? NULL : (ProtobufCMessage *)node->list;
}

/// A statement's tree as PostgreSQL's SQL. To be freed with `pg_query_free_deparse_result`.
static inline PgQueryDeparseResult pg_deparse(PgQuery__Node *node) {
  // An expression becomes the query `SELECT WHERE expression`.
  PgQuery__SelectStmt select = PG_QUERY__SELECT_STMT__INIT;
  select.op = PG_QUERY__SET_OPERATION__SETOP_NONE;
  select.limit_option = PG_QUERY__LIMIT_OPTION__LIMIT_OPTION_DEFAULT;
  select.where_clause = node;
  PgQuery__Node query = PG_QUERY__NODE__INIT;
  query.node_case = PG_QUERY__NODE__NODE_SELECT_STMT;
  query.select_stmt = &select;
  PgQuery__RawStmt statement = PG_QUERY__RAW_STMT__INIT;
  statement.stmt = node->node_case == PG_QUERY__NODE__NODE_SELECT_STMT ? node : &query;
  PgQuery__RawStmt *statements[1] = {&statement};
  PgQuery__ParseResult tree = PG_QUERY__PARSE_RESULT__INIT;
  tree.n_stmts = 1;
  tree.stmts = statements;
  PgQueryProtobuf packed = {pg_query__parse_result__get_packed_size(&tree), 0};
  packed.data = malloc(packed.len);
  pg_query__parse_result__pack(&tree, (uint8_t *)packed.data);
  PgQueryDeparseResult result = pg_query_deparse_protobuf(packed);
  free(packed.data);
  return result;
}
