PRAGMA user_version = 0;
BEGIN TRANSACTION;
CREATE TABLE complete_shard (
    shard_id INTEGER NOT NULL PRIMARY KEY
);
INSERT INTO "complete_shard" VALUES(1);
INSERT INTO "complete_shard" VALUES(2);
CREATE TABLE schema_version (
    version BIGINT NOT NULL PRIMARY KEY,
    name TEXT NOT NULL,
    checksum TEXT NOT NULL
);
INSERT INTO "schema_version" VALUES(1,'0001_visibility','5c9782d5b495b0f8');
INSERT INTO "schema_version" VALUES(2,'0002_complete_shards','d289a1e515437144');
INSERT INTO "schema_version" VALUES(3,'0003_removals','c20df353905cc5be');
INSERT INTO "schema_version" VALUES(4,'0004_typed_search_attributes','e4e468b67cbfa543');
INSERT INTO "schema_version" VALUES(5,'0005_attribute_indexes','453d5424346589f2');
INSERT INTO "schema_version" VALUES(6,'0006_starts','7879236ebdf5a17e');
CREATE TABLE visibility (
    namespace_id TEXT NOT NULL,
    run_id TEXT NOT NULL,
    version INTEGER NOT NULL,
    workflow_id TEXT NOT NULL,
    workflow_type TEXT NOT NULL,
    task_queue TEXT NOT NULL,
    status INTEGER NOT NULL,
    start_time INTEGER NOT NULL,
    execution_time INTEGER NOT NULL,
    -- The close time; the largest number while open, so that open runs come first.
    close_key INTEGER NOT NULL,
    history_length INTEGER NOT NULL,
    history_size INTEGER NOT NULL,
    state_transition_count INTEGER NOT NULL,
    parent_workflow_id TEXT NOT NULL,
    parent_run_id TEXT NOT NULL,
    root_workflow_id TEXT NOT NULL,
    root_run_id TEXT NOT NULL,
    memo BLOB NOT NULL, search_attributes TEXT,
    PRIMARY KEY (namespace_id, run_id)
) WITHOUT ROWID;
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-0e65-78c8-b7aa-4bc2b6eae396',1048579,'diverged','Order','diverged',1,1798317739621787311,1798317739621787311,9223372036854775807,0,0,0,'','','diverged','01a2b417-0e65-78c8-b7aa-4bc2b6eae396',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-19a8-7695-85ce-2790e4227661',2097160,'started-twice','Order','started-twice',5,1798317742504433508,1798317742504433508,1798317748253174080,3,359,2,'','','started-twice','01a2b417-19a8-7695-85ce-2790e4227661',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-262b-7836-b612-e56ee33c7d5b',2097154,'started-twice','Order','started-twice',1,1798317745707614578,1798317745707614578,9223372036854775807,0,0,0,'','','started-twice','01a2b417-262b-7836-b612-e56ee33c7d5b',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-42f5-7752-8a45-402c902bf302',2097172,'attributes-typed','Order','attributes-typed',1,1798317753077804447,1798317753077804447,9223372036854775807,0,0,0,'','','attributes-typed','01a2b417-42f5-7752-8a45-402c902bf302',X'','{"Bool":{"Bool01":true},"Datetime":{"Datetime01":1577934245000000000},"Double":{"Double01":4609434218613702656},"Int":{"Int01":-5},"Keyword":{"Keyword01":"c9"},"KeywordList":{"KeywordList01":["red","large"]},"Text":{"Text01":"Leave at the door"},"Words":{"Text01":["at","door","leave","the"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-44f1-7f3f-ac6d-5052b7c94781',2097181,'completed','Order','completed',2,1798317753585724995,1798317753585724995,1798317753947991701,13,1143,6,'','','completed','01a2b417-44f1-7f3f-ac6d-5052b7c94781',X'0A280A046E6F746512200A160A08656E636F64696E67120A6A736F6E2F706C61696E12062267696674220A260A0470616964121E0A160A08656E636F64696E67120A6A736F6E2F706C61696E120474727565','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-46c8-7467-a642-429dc234b373',2097187,'failed','Order','failed',3,1798317754056269484,1798317754056269484,1798317754231232868,5,341,3,'','','failed','01a2b417-46c8-7467-a642-429dc234b373',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-47b9-7ae3-8f40-024daf5c36aa',2097193,'canceled','Order','canceled',4,1798317754297506909,1798317754297506909,1798317754543881699,6,368,4,'','','canceled','01a2b417-47b9-7ae3-8f40-024daf5c36aa',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4912-7d6b-b319-850e02b0222b',2097155,'terminated','Order','terminated',5,1798317754642668086,1798317754642668086,1798317754720854926,3,257,2,'','','terminated','01a2b417-4912-7d6b-b319-850e02b0222b',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-49f6-7eff-9f34-a5ab51e7dadd',2097171,'timed-out','Order','timed-out',7,1798317754870307389,1798317754870307389,1798317755871547055,3,234,2,'','','timed-out','01a2b417-49f6-7eff-9f34-a5ab51e7dadd',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4a5e-70fd-807e-17ac463ec213',2097165,'','','',0,1798317755561325567,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4bee-7188-8e75-3b9cd9521e99',2097166,'task-waiting','Order','task-waiting',1,1798317755374849003,1798317755374849003,9223372036854775807,0,0,0,'','','task-waiting','01a2b417-4bee-7188-8e75-3b9cd9521e99',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4cd8-717d-a46f-c64067951e87',2097196,'task-failed','Order','task-failed',1,1798317755608997799,1798317755608997799,9223372036854775807,0,0,0,'','','task-failed','01a2b417-4cd8-717d-a46f-c64067951e87',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4dcb-7e20-b214-2743890b4c8b',2097174,'timer-pending','Order','timer-pending',1,1798317755851139176,1798317755851139176,9223372036854775807,0,0,0,'','','timer-pending','01a2b417-4dcb-7e20-b214-2743890b4c8b',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4e77-72d1-8be2-c9db7662b904',2097203,'cancel-requested','Order','cancel-requested',1,1798317756023426761,1798317756023426761,9223372036854775807,0,0,0,'','','cancel-requested','01a2b417-4e77-72d1-8be2-c9db7662b904',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-51b8-7686-a441-94026b47850f',2097179,'continued','Order','continued',6,1798317756856404367,1798317756856404367,1798317757240892587,5,405,3,'','','continued','01a2b417-51b8-7686-a441-94026b47850f',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5360-765a-8230-ed42cc2299c5',2097190,'reset','Order','reset',5,1798317757280038169,1798317757280038169,1798317757500065824,7,514,5,'','','reset','01a2b417-5360-765a-8230-ed42cc2299c5',X'','{"KeywordList":{"BuildIds":["unversioned","unversioned:build-1"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-543c-7ac7-9bb9-1ed58afe440d',2097193,'reset','Order','reset',1,1798317757500078838,1798317757500078838,9223372036854775807,0,0,0,'','','reset','01a2b417-543c-7ac7-9bb9-1ed58afe440d',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5483-736d-b385-83f6b19240fa',2097208,'parent','Order','parent',1,1798317757571600792,1798317757571600792,9223372036854775807,0,0,0,'','','parent','01a2b417-5483-736d-b385-83f6b19240fa',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-54ea-7e84-b953-cceb6c1e03bb',2097211,'child','Order','child',1,1798317757674831458,1798317757674831458,9223372036854775807,0,0,0,'parent','01a2b417-5483-736d-b385-83f6b19240fa','parent','01a2b417-5483-736d-b385-83f6b19240fa',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-54fa-7e56-82ef-04a4cf4245e6',2097213,'orphan','Order','orphan',1,1798317757690303979,1798317757690303979,9223372036854775807,0,0,0,'parent','01a2b417-5483-736d-b385-83f6b19240fa','parent','01a2b417-5483-736d-b385-83f6b19240fa',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-55ec-757f-972a-61e31e80b0ee',2097221,'activity-waiting','Order','activity-waiting',1,1798317757932958707,1798317757932958707,9223372036854775807,0,0,0,'','','activity-waiting','01a2b417-55ec-757f-972a-61e31e80b0ee',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-56af-73a3-868c-1262b4046816',2097226,'activity-running','Order','activity-running',1,1798317758127107371,1798317758127107371,9223372036854775807,0,0,0,'','','activity-running','01a2b417-56af-73a3-868c-1262b4046816',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-577c-7dc5-8b16-9e50def84003',2097199,'activity-canceling','Order','activity-canceling',1,1798317758332934516,1798317758332934516,9223372036854775807,0,0,0,'','','activity-canceling','01a2b417-577c-7dc5-8b16-9e50def84003',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-582f-732a-b534-715043dfcd17',2097207,'attributes-closed','Order','attributes-closed',2,1798317758511545277,1798317758511545277,1798317758576645010,5,482,3,'','','attributes-closed','01a2b417-582f-732a-b534-715043dfcd17',X'','{"Int":{"Int01":7},"Keyword":{"Keyword01":"c1"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5887-779f-be23-a4f4f8699345',2097229,'attributes-open','Order','attributes-open',1,1798317758599383902,1798317758599383902,9223372036854775807,0,0,0,'','','attributes-open','01a2b417-5887-779f-be23-a4f4f8699345',X'','{"Int":{"Int01":0},"Keyword":{"Keyword01":"c1"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-589c-7fd5-be75-010149a8c479',2097234,'attributes-upserted','Order','attributes-upserted',1,1798317758620399258,1798317758620399258,9223372036854775807,0,0,0,'','','attributes-upserted','01a2b417-589c-7fd5-be75-010149a8c479',X'','{"Int":{"Int01":9},"Keyword":{"Keyword01":"c2"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5921-7fa6-88ee-32ec449f3fa0',2097213,'updates','Order','updates',1,1798317758753783625,1798317758753783625,9223372036854775807,0,0,0,'','','updates','01a2b417-5921-7fa6-88ee-32ec449f3fa0',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5a03-7574-b6f2-0a9ce7e0e7a3',2097218,'paused','Order','paused',8,1798317758979318548,1798317758979318548,9223372036854775807,0,0,0,'','','paused','01a2b417-5a03-7574-b6f2-0a9ce7e0e7a3',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["Workflow:paused","Reason:audit"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5a98-7df8-8dd7-6e77dd839dfe',2097225,'activity-paused','Order','activity-paused',1,1798317759128307263,1798317759128307263,9223372036854775807,0,0,0,'','','activity-paused','01a2b417-5a98-7df8-8dd7-6e77dd839dfe',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Charge"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5bab-762e-85f4-0a8b6f03b1c4',2097240,'activity-held','Order','activity-held',1,1798317759403530703,1798317759403530703,9223372036854775807,0,0,0,'','','activity-held','01a2b417-5bab-762e-85f4-0a8b6f03b1c4',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Refund"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5ee9-77a7-8c1c-1d7b5bd19f25',2097241,'nexus-remote-handler','Order','nexus-remote-handler',1,1798317760233057950,1798317760233057950,9223372036854775807,0,0,0,'','','nexus-remote-handler','01a2b417-5ee9-77a7-8c1c-1d7b5bd19f25',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5fd3-7565-b454-f1b526a16b7d',2097242,'time-skipping','Order','time-skipping',1,1798317760467464960,1798317760467464960,9223372036854775807,0,0,0,'','','time-skipping','01a2b417-5fd3-7565-b454-f1b526a16b7d',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-6162-7ed9-9167-88d8ae97ebca',2097248,'temporal-sys-activity:standalone-waiting','Charge','standalone-waiting',1,1798317760866764103,1798317760866764103,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-waiting','01a2b417-6162-7ed9-9167-88d8ae97ebca',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-61a6-7ae9-90ba-a83a0a780145',2097250,'temporal-sys-activity:standalone-running','Charge','standalone-running',1,1798317760934495592,1798317760934495592,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-running','01a2b417-61a6-7ae9-90ba-a83a0a780145',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-6233-7794-97e8-683f5c97dfbc',2097247,'temporal-sys-activity:standalone-completed','Charge','standalone-completed',2,1798317761075892206,1798317761075892206,1798317761203141459,6,837,2,'','','temporal-sys-activity:standalone-completed','01a2b417-6233-7794-97e8-683f5c97dfbc',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','9620fbcb-cca3-4b46-9ba3-102d75601b76',2097182,'continued','Order','continued',1,1798317757240892587,1798317757856404367,9223372036854775807,0,0,0,'','','continued','9620fbcb-cca3-4b46-9ba3-102d75601b76',X'',NULL);
INSERT INTO "visibility" VALUES('a838cdc6-de5c-4945-b7f7-ed630dfbe4d9','01a2b417-4087-7cd1-86d0-c5f76d6dc94a',2097167,'standby','Order','standby',1,1798317752455814995,1798317752455814995,9223372036854775807,0,0,0,'','','standby','01a2b417-4087-7cd1-86d0-c5f76d6dc94a',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('a838cdc6-de5c-4945-b7f7-ed630dfbe4d9','01a2b417-5de2-7533-a690-431209623bcf',2097231,'nexus-remote','Order','nexus-remote',1,1798317759970588484,1798317759970588484,9223372036854775807,0,0,0,'','','nexus-remote','01a2b417-5de2-7533-a690-431209623bcf',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
CREATE INDEX visibility_by_close ON visibility (namespace_id, close_key DESC, start_time DESC, run_id);
CREATE INDEX visibility_by_workflow ON visibility (namespace_id, workflow_id, close_key DESC, start_time DESC, run_id);
CREATE INDEX visibility_by_type ON visibility (namespace_id, workflow_type, close_key DESC, start_time DESC, run_id);
CREATE INDEX visibility_by_status ON visibility (namespace_id, status, close_key DESC, start_time DESC, run_id);
CREATE INDEX visibility_removed ON visibility (start_time) WHERE status = 0;
CREATE INDEX visibility_by_namespace_division ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'TemporalNamespaceDivision'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'TemporalNamespaceDivision') IS NOT NULL;
CREATE INDEX visibility_by_scheduled_by_id ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'TemporalScheduledById'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'TemporalScheduledById') IS NOT NULL;
CREATE INDEX visibility_by_bool01 ON visibility (namespace_id, (CASE CAST(search_attributes -> 'Bool' -> 'Bool01' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (CASE CAST(search_attributes -> 'Bool' -> 'Bool01' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END) IS NOT NULL;
CREATE INDEX visibility_by_bool02 ON visibility (namespace_id, (CASE CAST(search_attributes -> 'Bool' -> 'Bool02' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (CASE CAST(search_attributes -> 'Bool' -> 'Bool02' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END) IS NOT NULL;
CREATE INDEX visibility_by_bool03 ON visibility (namespace_id, (CASE CAST(search_attributes -> 'Bool' -> 'Bool03' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (CASE CAST(search_attributes -> 'Bool' -> 'Bool03' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END) IS NOT NULL;
CREATE INDEX visibility_by_datetime01 ON visibility (namespace_id, CAST(search_attributes -> 'Datetime' ->> 'Datetime01' AS BIGINT),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Datetime' ->> 'Datetime01' AS BIGINT) IS NOT NULL;
CREATE INDEX visibility_by_datetime02 ON visibility (namespace_id, CAST(search_attributes -> 'Datetime' ->> 'Datetime02' AS BIGINT),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Datetime' ->> 'Datetime02' AS BIGINT) IS NOT NULL;
CREATE INDEX visibility_by_datetime03 ON visibility (namespace_id, CAST(search_attributes -> 'Datetime' ->> 'Datetime03' AS BIGINT),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Datetime' ->> 'Datetime03' AS BIGINT) IS NOT NULL;
CREATE INDEX visibility_by_double01 ON visibility (namespace_id, CAST(search_attributes -> 'Double' ->> 'Double01' AS BIGINT),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Double' ->> 'Double01' AS BIGINT) IS NOT NULL;
CREATE INDEX visibility_by_double02 ON visibility (namespace_id, CAST(search_attributes -> 'Double' ->> 'Double02' AS BIGINT),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Double' ->> 'Double02' AS BIGINT) IS NOT NULL;
CREATE INDEX visibility_by_double03 ON visibility (namespace_id, CAST(search_attributes -> 'Double' ->> 'Double03' AS BIGINT),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Double' ->> 'Double03' AS BIGINT) IS NOT NULL;
CREATE INDEX visibility_by_int01 ON visibility (namespace_id, CAST(search_attributes -> 'Int' ->> 'Int01' AS BIGINT),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Int' ->> 'Int01' AS BIGINT) IS NOT NULL;
CREATE INDEX visibility_by_int02 ON visibility (namespace_id, CAST(search_attributes -> 'Int' ->> 'Int02' AS BIGINT),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Int' ->> 'Int02' AS BIGINT) IS NOT NULL;
CREATE INDEX visibility_by_int03 ON visibility (namespace_id, CAST(search_attributes -> 'Int' ->> 'Int03' AS BIGINT),
    close_key DESC, start_time DESC, run_id, status)
    WHERE CAST(search_attributes -> 'Int' ->> 'Int03' AS BIGINT) IS NOT NULL;
CREATE INDEX visibility_by_keyword01 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword01'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword01') IS NOT NULL;
CREATE INDEX visibility_by_keyword02 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword02'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword02') IS NOT NULL;
CREATE INDEX visibility_by_keyword03 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword03'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword03') IS NOT NULL;
CREATE INDEX visibility_by_keyword04 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword04'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword04') IS NOT NULL;
CREATE INDEX visibility_by_keyword05 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword05'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword05') IS NOT NULL;
CREATE INDEX visibility_by_keyword06 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword06'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword06') IS NOT NULL;
CREATE INDEX visibility_by_keyword07 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword07'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword07') IS NOT NULL;
CREATE INDEX visibility_by_keyword08 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword08'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword08') IS NOT NULL;
CREATE INDEX visibility_by_keyword09 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword09'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword09') IS NOT NULL;
CREATE INDEX visibility_by_keyword10 ON visibility (namespace_id, (search_attributes -> 'Keyword' ->> 'Keyword10'),
    close_key DESC, start_time DESC, run_id, status)
    WHERE (search_attributes -> 'Keyword' ->> 'Keyword10') IS NOT NULL;
CREATE INDEX visibility_long ON visibility (namespace_id, close_key DESC, start_time DESC, run_id)
    WHERE close_key < 9223372036854775807 AND close_key / 2 - start_time / 2 > 30000000000;
CREATE INDEX visibility_backward ON visibility (namespace_id, close_key DESC, start_time DESC, run_id)
    WHERE status <> 0 AND close_key < start_time;
COMMIT;
