-- Keyed records. Names are bytes, so that no collation applies.

CREATE TABLE keyed_record (
    collection BLOB NOT NULL,
    name BLOB NOT NULL,
    data BLOB NOT NULL,
    PRIMARY KEY (collection, name)
);
