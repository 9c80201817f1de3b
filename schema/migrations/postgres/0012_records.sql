-- Keyed records. Names are bytes, so that no collation applies.

CREATE TABLE keyed_record (
    collection BYTEA NOT NULL,
    name BYTEA NOT NULL,
    data BYTEA NOT NULL,
    PRIMARY KEY (collection, name)
);
