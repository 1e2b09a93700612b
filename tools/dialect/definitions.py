"""A schema whose checks, defaults and indexes are all stored in a translation that PostgreSQL cannot read."""

SCHEMA = [
    "CREATE TYPE state AS ENUM ('new', 'paid', 'sent')",
    "CREATE SEQUENCE invoice_number",
    """CREATE TABLE sale (
        id serial PRIMARY KEY,
        net numeric(10,2) DEFAULT 1, tax numeric(10,2) DEFAULT 0, gross numeric(10,2) DEFAULT 1,
        slug text CHECK (slug ~ '^[a-z]+$'),
        note text CHECK (length(trim(note)) > 0),
        state state DEFAULT 'new' CHECK (state < 'sent'::state),
        made timestamptz DEFAULT now(),
        expires timestamptz DEFAULT now() + interval '1 day',
        day date DEFAULT now(),
        number text DEFAULT 'INV-' || nextval('invoice_number'),
        mail text, active bool DEFAULT true,
        data jsonb CHECK (jsonb_typeof(data) = 'object'),
        tags text[] CHECK (cardinality(tags) < 3),
        CHECK (net + tax = gross),
        CHECK (expires > made + interval '1 hour'))""",
    "CREATE UNIQUE INDEX one_mail ON sale (lower(mail)) WHERE active = true",
    "CREATE UNIQUE INDEX one_kind ON sale ((data ->> 'kind') DESC)",
    """CREATE UNIQUE INDEX one_admin ON sale (slug) WHERE data @> '{"role": "admin"}'""",
    "CREATE VIEW daily AS SELECT made::date::text AS day, max(net + 0) AS most, 1.50 AS rate FROM sale GROUP BY 1",
]
# Each with the error that it is to meet.
PROBES = [
    ("INSERT INTO sale DEFAULT VALUES RETURNING id, expires::date - made::date, day = current_date, number", None),
    ("INSERT INTO sale (net, tax, gross) VALUES (0.1, 0.2, 0.3)", None),
    ("INSERT INTO sale (net, tax, gross) VALUES (0.1, 0.2, 0.4)", "23514"),
    ("INSERT INTO sale (slug) VALUES ('No')", "23514"),
    ("INSERT INTO sale (note) VALUES ('  ')", "23514"),
    ("INSERT INTO sale (state) VALUES ('paid')", None),
    ("INSERT INTO sale (state) VALUES ('sent')", "23514"),
    ("INSERT INTO sale (expires) VALUES (now())", "23514"),
    ("INSERT INTO sale (data) VALUES ('[]')", "23514"),
    ("INSERT INTO sale (tags) VALUES ('{a,b,c}')", "23514"),
    ("INSERT INTO sale (mail) VALUES ('a'), ('A')", "23505"),
    ("INSERT INTO sale (mail, active) VALUES ('a', true), ('A', false)", None),
    ("""INSERT INTO sale (data) VALUES ('{"kind": "a"}'), ('{"kind": "a"}')""", "23505"),
    ("""INSERT INTO sale (slug, data) VALUES ('a', '{"role": "admin"}'), ('a', '{"role": "admin"}')""", "23505"),
    ("""INSERT INTO sale (slug, data) VALUES ('a', '{"role": "admin"}'), ('a', '{"role": ["admin"]}')""", None),
]
