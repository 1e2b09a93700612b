/// Has a dump's constraints judge its rows only after they are loaded. One that they fail stays `NOT VALID`.
///
/// A row may fail a constraint that it once met, such as `CHECK (starts > now())`, and `COPY` would then refuse its whole table.
/// `pg_dump` puts checks into the definitions of tables and domains. So they are read from the catalog and dropped before the
/// first row, and wait in two settings of the session. All of this runs as `Role.restorer`.
struct LateConstraints {
    private static let additions = "kintsugi_restore.additions"
    private static let validations = "kintsugi_restore.validations"

    private var areChecksDropped = false

    mutating func edit(_ entry: inout DumpEntry) {
        if entry.kind == "TABLE DATA", entry.hasData, !self.areChecksDropped {
            entry.definition = (entry.definition ?? []) + Array("\n\(Self.dropChecks)".utf8)
            self.areChecksDropped = true
        } else if entry.kind == "FK CONSTRAINT", !entry.isUnvalidatedConstraint {
            entry.definition = entry.definition.map(Self.fallingBackToNotValid)
        }
    }

    /// To be run after the last entry.
    var conclusion: String { self.areChecksDropped ? Self.addChecks : "" }

    /// The restorer's valid checks. Those of extensions stay as they are.
    private static let checks = """
        SELECT c.oid, conname, conislocal, coninhcount, conrelid <> 0 AS is_of_table,
          CASE conrelid WHEN 0 THEN 'DOMAIN ' || contypid::regtype ELSE 'TABLE ' || conrelid::regclass END AS subject
        FROM pg_constraint c LEFT JOIN pg_class r ON r.oid = conrelid LEFT JOIN pg_type t ON t.oid = contypid
        WHERE contype = 'c' AND convalidated AND pg_has_role(coalesce(relowner, typowner), 'USAGE') AND NOT EXISTS
          (SELECT FROM pg_depend WHERE deptype = 'e'
            AND (classid, objid) IN (('pg_class'::regclass, conrelid), ('pg_type'::regclass, contypid)))
        """

    /// A domain keeps its check if PostgreSQL could not validate it again, as when a column is an array of it. All checks stay
    /// if one transaction cannot lock so many.
    ///
    /// `pg_restore` runs the definition of a table's data twice, and the second run must not forget what the first has dropped.
    private static let dropChecks = """
        SET search_path = '';
        DO $$ DECLARE
          item record; addition text; remark text;
          additions text[] := '{}'; remarks text[] := '{}'; validations text[] := '{}';
        BEGIN
          IF current_setting('\(Self.additions)', true) IS NOT NULL THEN RETURN; END IF;
          SET LOCAL extra_float_digits = 3;
          SET LOCAL DateStyle = ISO;
          PERFORM set_config('\(Self.additions)', '{}', false), set_config('\(Self.validations)', '{}', false);
          BEGIN
            FOR item IN \(Self.checks) ORDER BY c.oid LOOP
              addition := format('ALTER %s ADD CONSTRAINT %I %s', item.subject, item.conname, pg_get_constraintdef(item.oid));
              remark := obj_description(item.oid, 'pg_constraint');
              IF NOT item.is_of_table THEN
                BEGIN
                  EXECUTE format('ALTER %1$s DROP CONSTRAINT %2$I; %3$s; ALTER %1$s DROP CONSTRAINT %2$I',
                    item.subject, item.conname, addition);
                EXCEPTION WHEN feature_not_supported THEN CONTINUE;
                END;
              END IF;
              IF item.conislocal THEN additions := additions || (addition || ' NOT VALID'); END IF;
              IF remark IS NOT NULL THEN
                remarks := remarks || format('COMMENT ON CONSTRAINT %I ON %s IS %L',
                  item.conname, regexp_replace(item.subject, '^TABLE ', ''), remark);
              END IF;
              validations := validations || format('ALTER %s VALIDATE CONSTRAINT %I', item.subject, item.conname);
            END LOOP;
            LOOP
              FOR item IN \(Self.checks) AND conrelid <> 0 AND coninhcount = 0 LOOP
                EXECUTE format('ALTER %s DROP CONSTRAINT %I', item.subject, item.conname);
              END LOOP;
              EXIT WHEN NOT FOUND;
            END LOOP;
            PERFORM set_config('\(Self.additions)', (additions || remarks)::text, false),
              set_config('\(Self.validations)', validations::text, false);
          EXCEPTION WHEN out_of_memory THEN NULL;
          END;
        END $$;

        """

    /// A table may have inherited a check by then. The checks' functions get the path under which rows are loaded.
    private static let addChecks = """
        SET search_path = '';
        DO $$ DECLARE
          additions text[] := current_setting('\(Self.additions)')::text[];
          validations text[] := current_setting('\(Self.validations)')::text[];
          command text;
        BEGIN
          FOREACH command IN ARRAY additions LOOP
            BEGIN EXECUTE command; EXCEPTION WHEN duplicate_object THEN NULL; END;
          END LOOP;
          RESET search_path;
          FOREACH command IN ARRAY validations LOOP
            BEGIN EXECUTE command; EXCEPTION WHEN OTHERS THEN NULL; END;
          END LOOP;
        END $$;

        """

    /// - Parameter definition: one `ALTER TABLE … ADD CONSTRAINT`.
    private static func fallingBackToNotValid(_ definition: [UInt8]) -> [UInt8] {
        let end = Array(";\n".utf8)
        guard definition.suffix(end.count).elementsEqual(end) else { return definition }
        let addition = Array(definition.dropLast(end.count))
        let parts: [[UInt8]] = [
            Array("BEGIN EXECUTE ".utf8), Self.dollarQuoted(addition),
            Array("; EXCEPTION WHEN foreign_key_violation THEN EXECUTE ".utf8),
            Self.dollarQuoted(addition + " NOT VALID".utf8), Array("; END".utf8),
        ]
        return Array("DO ".utf8) + Self.dollarQuoted(Array(parts.joined())) + end
    }

    /// Unlike a literal, this depends neither on the dump's encoding nor on its settings. No run of underscores in the text is
    /// as long as the tag's.
    private static func dollarQuoted(_ text: [UInt8]) -> [UInt8] {
        let longest = text.split { $0 != UInt8(ascii: "_") }.map(\.count).max() ?? 0
        let tag = Array("$\(String(repeating: "_", count: longest + 1))$".utf8)
        return tag + text + tag
    }
}
