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
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-0e65-78c8-b7aa-4bc2b6eae396',2097152,'diverged','Order','diverged',1,1798317739621787311,1798317739621787311,9223372036854775807,0,0,0,'','','diverged','01a2b417-0e65-78c8-b7aa-4bc2b6eae396',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-19a8-7695-85ce-2790e4227661',2097157,'started-twice','Order','started-twice',5,1798317742504433508,1798317742504433508,1798317748253174080,3,359,2,'','','started-twice','01a2b417-19a8-7695-85ce-2790e4227661',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-262b-7836-b612-e56ee33c7d5b',2097154,'started-twice','Order','started-twice',1,1798317745707614578,1798317745707614578,9223372036854775807,0,0,0,'','','started-twice','01a2b417-262b-7836-b612-e56ee33c7d5b',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-42f5-7752-8a45-402c902bf302',2097169,'attributes-typed','Order','attributes-typed',1,1798317753077804447,1798317753077804447,9223372036854775807,0,0,0,'','','attributes-typed','01a2b417-42f5-7752-8a45-402c902bf302',X'','{"Bool":{"Bool01":true},"Datetime":{"Datetime01":1577934245000000000},"Double":{"Double01":4609434218613702656},"Int":{"Int01":-5},"Keyword":{"Keyword01":"c9"},"KeywordList":{"KeywordList01":["red","large"]},"Text":{"Text01":"Leave at the door"},"Words":{"Text01":["at","door","leave","the"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-44f1-7f3f-ac6d-5052b7c94781',2097184,'completed','Order','completed',2,1798317753585724995,1798317753585724995,1798317753947991701,13,1143,7,'','','completed','01a2b417-44f1-7f3f-ac6d-5052b7c94781',X'0A280A046E6F746512200A160A08656E636F64696E67120A6A736F6E2F706C61696E12062267696674220A260A0470616964121E0A160A08656E636F64696E67120A6A736F6E2F706C61696E120474727565','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-46c8-7467-a642-429dc234b373',2097193,'failed','Order','failed',3,1798317754056269484,1798317754056269484,1798317754231232868,5,341,3,'','','failed','01a2b417-46c8-7467-a642-429dc234b373',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-47b9-7ae3-8f40-024daf5c36aa',2097203,'canceled','Order','canceled',4,1798317754297506909,1798317754297506909,1798317754543881699,6,368,4,'','','canceled','01a2b417-47b9-7ae3-8f40-024daf5c36aa',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4912-7d6b-b319-850e02b0222b',2097156,'terminated','Order','terminated',5,1798317754642668086,1798317754642668086,1798317754720854926,3,257,2,'','','terminated','01a2b417-4912-7d6b-b319-850e02b0222b',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-49f6-7eff-9f34-a5ab51e7dadd',2097181,'timed-out','Order','timed-out',7,1798317754870307389,1798317754870307389,1798317755871547055,3,234,2,'','','timed-out','01a2b417-49f6-7eff-9f34-a5ab51e7dadd',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4a5e-70fd-807e-17ac463ec213',2097172,'','','',0,1798317755822911420,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4bee-7188-8e75-3b9cd9521e99',2097173,'task-waiting','Order','task-waiting',1,1798317755374849003,1798317755374849003,9223372036854775807,0,0,0,'','','task-waiting','01a2b417-4bee-7188-8e75-3b9cd9521e99',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4cd8-717d-a46f-c64067951e87',2097209,'task-failed','Order','task-failed',1,1798317755608997799,1798317755608997799,9223372036854775807,0,0,0,'','','task-failed','01a2b417-4cd8-717d-a46f-c64067951e87',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4dcb-7e20-b214-2743890b4c8b',2097186,'timer-pending','Order','timer-pending',1,1798317755851139176,1798317755851139176,9223372036854775807,0,0,0,'','','timer-pending','01a2b417-4dcb-7e20-b214-2743890b4c8b',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-4e77-72d1-8be2-c9db7662b904',2097221,'cancel-requested','Order','cancel-requested',1,1798317756023426761,1798317756023426761,9223372036854775807,0,0,0,'','','cancel-requested','01a2b417-4e77-72d1-8be2-c9db7662b904',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-51b8-7686-a441-94026b47850f',2097194,'continued','Order','continued',6,1798317756856404367,1798317756856404367,1798317757240892587,5,405,3,'','','continued','01a2b417-51b8-7686-a441-94026b47850f',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5360-765a-8230-ed42cc2299c5',2097211,'reset','Order','reset',5,1798317757280038169,1798317757280038169,1798317757500065824,7,514,6,'','','reset','01a2b417-5360-765a-8230-ed42cc2299c5',X'','{"KeywordList":{"BuildIds":["unversioned","unversioned:build-1"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-543c-7ac7-9bb9-1ed58afe440d',2097214,'reset','Order','reset',1,1798317757500078838,1798317757500078838,9223372036854775807,0,0,0,'','','reset','01a2b417-543c-7ac7-9bb9-1ed58afe440d',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5483-736d-b385-83f6b19240fa',2097230,'parent','Order','parent',1,1798317757571600792,1798317757571600792,9223372036854775807,0,0,0,'','','parent','01a2b417-5483-736d-b385-83f6b19240fa',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-54ea-7e84-b953-cceb6c1e03bb',2097234,'child','Order','child',1,1798317757674831458,1798317757674831458,9223372036854775807,0,0,0,'parent','01a2b417-5483-736d-b385-83f6b19240fa','parent','01a2b417-5483-736d-b385-83f6b19240fa',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-54fa-7e56-82ef-04a4cf4245e6',2097237,'orphan','Order','orphan',1,1798317757690303979,1798317757690303979,9223372036854775807,0,0,0,'parent','01a2b417-5483-736d-b385-83f6b19240fa','parent','01a2b417-5483-736d-b385-83f6b19240fa',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-55ec-757f-972a-61e31e80b0ee',2097252,'activity-waiting','Order','activity-waiting',1,1798317757932958707,1798317757932958707,9223372036854775807,0,0,0,'','','activity-waiting','01a2b417-55ec-757f-972a-61e31e80b0ee',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-56af-73a3-868c-1262b4046816',2097260,'activity-running','Order','activity-running',1,1798317758127107371,1798317758127107371,9223372036854775807,0,0,0,'','','activity-running','01a2b417-56af-73a3-868c-1262b4046816',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-577c-7dc5-8b16-9e50def84003',2097224,'activity-canceling','Order','activity-canceling',1,1798317758332934516,1798317758332934516,9223372036854775807,0,0,0,'','','activity-canceling','01a2b417-577c-7dc5-8b16-9e50def84003',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-582f-732a-b534-715043dfcd17',2097238,'attributes-closed','Order','attributes-closed',2,1798317758511545277,1798317758511545277,1798317758576645010,5,482,3,'','','attributes-closed','01a2b417-582f-732a-b534-715043dfcd17',X'','{"Int":{"Int01":7},"Keyword":{"Keyword01":"c1"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5887-779f-be23-a4f4f8699345',2097266,'attributes-open','Order','attributes-open',1,1798317758599383902,1798317758599383902,9223372036854775807,0,0,0,'','','attributes-open','01a2b417-5887-779f-be23-a4f4f8699345',X'','{"Int":{"Int01":0},"Keyword":{"Keyword01":"c1"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-589c-7fd5-be75-010149a8c479',2097274,'attributes-upserted','Order','attributes-upserted',1,1798317758620399258,1798317758620399258,9223372036854775807,0,0,0,'','','attributes-upserted','01a2b417-589c-7fd5-be75-010149a8c479',X'','{"Int":{"Int01":9},"Keyword":{"Keyword01":"c2"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5921-7fa6-88ee-32ec449f3fa0',2097247,'updates','Order','updates',1,1798317758753783625,1798317758753783625,9223372036854775807,0,0,0,'','','updates','01a2b417-5921-7fa6-88ee-32ec449f3fa0',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5a03-7574-b6f2-0a9ce7e0e7a3',2097258,'paused','Order','paused',8,1798317758979318548,1798317758979318548,9223372036854775807,0,0,0,'','','paused','01a2b417-5a03-7574-b6f2-0a9ce7e0e7a3',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["Workflow:paused","Reason:audit"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5a98-7df8-8dd7-6e77dd839dfe',2097272,'activity-paused','Order','activity-paused',1,1798317759128307263,1798317759128307263,9223372036854775807,0,0,0,'','','activity-paused','01a2b417-5a98-7df8-8dd7-6e77dd839dfe',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Charge"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5bab-762e-85f4-0a8b6f03b1c4',2097284,'activity-held','Order','activity-held',1,1798317759403530703,1798317759403530703,9223372036854775807,0,0,0,'','','activity-held','01a2b417-5bab-762e-85f4-0a8b6f03b1c4',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Refund"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5ee9-77a7-8c1c-1d7b5bd19f25',2097318,'nexus-remote-handler','Order','nexus-remote-handler',2,1798317760233057950,1798317760233057950,1798317767080278242,5,669,4,'','','nexus-remote-handler','01a2b417-5ee9-77a7-8c1c-1d7b5bd19f25',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-5fd3-7565-b454-f1b526a16b7d',2097287,'time-skipping','Order','time-skipping',1,1798317760467464960,1798317760467464960,9223372036854775807,0,0,0,'','','time-skipping','01a2b417-5fd3-7565-b454-f1b526a16b7d',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-6162-7ed9-9167-88d8ae97ebca',2097296,'temporal-sys-activity:standalone-waiting','Charge','standalone-waiting',1,1798317760866764103,1798317760866764103,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-waiting','01a2b417-6162-7ed9-9167-88d8ae97ebca',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-61a6-7ae9-90ba-a83a0a780145',2097299,'temporal-sys-activity:standalone-running','Charge','standalone-running',1,1798317760934495592,1798317760934495592,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-running','01a2b417-61a6-7ae9-90ba-a83a0a780145',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-6233-7794-97e8-683f5c97dfbc',2097295,'temporal-sys-activity:standalone-completed','Charge','standalone-completed',2,1798317761075892206,1798317761075892206,1798317761203141459,6,837,3,'','','temporal-sys-activity:standalone-completed','01a2b417-6233-7794-97e8-683f5c97dfbc',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7521-74a9-a0b8-c01d30fdf73d',2097311,'nexus-started','Order','nexus-started',1,1798317765921051718,1798317765921051718,9223372036854775807,0,0,0,'','','nexus-started','01a2b417-7521-74a9-a0b8-c01d30fdf73d',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-75ba-78a4-9823-a2f3621f2cac',2097314,'nexus-started-handler','Order','nexus-started-handler',1,1798317766074895942,1798317766074895942,9223372036854775807,0,0,0,'','','nexus-started-handler','01a2b417-75ba-78a4-9823-a2f3621f2cac',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7691-7781-8c3f-fe7fa1d0f545',2097302,'nexus-timeout','Order','nexus-timeout',1,1798317766289975454,1798317766289975454,9223372036854775807,0,0,0,'','','nexus-timeout','01a2b417-7691-7781-8c3f-fe7fa1d0f545',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7771-79fa-b4f4-3dd200d57319',2097326,'nexus-canceling','Order','nexus-canceling',1,1798317766513306963,1798317766513306963,9223372036854775807,0,0,0,'','','nexus-canceling','01a2b417-7771-79fa-b4f4-3dd200d57319',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-77fc-7fc5-9787-01c52936a22f',2097329,'nexus-canceling-handler','Order','nexus-canceling-handler',1,1798317766652223685,1798317766652223685,9223372036854775807,0,0,0,'','','nexus-canceling-handler','01a2b417-77fc-7fc5-9787-01c52936a22f',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-78c1-7af4-85ec-87bb6a277c32',2097311,'nexus-retrying','Order','nexus-retrying',1,1798317766849685411,1798317766849685411,9223372036854775807,0,0,0,'','','nexus-retrying','01a2b417-78c1-7af4-85ec-87bb6a277c32',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-79d3-7ed2-a677-a781b2f6f9a6',2097342,'timer-due','Order','timer-due',1,1798317767123081290,1798317767123081290,9223372036854775807,0,0,0,'','','timer-due','01a2b417-79d3-7ed2-a677-a781b2f6f9a6',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7a48-7014-a57f-d01c5c078502',2097324,'delayed','Order','delayed',1,1798317767240997855,1798317807240997855,9223372036854775807,0,0,0,'','','delayed','01a2b417-7a48-7014-a57f-d01c5c078502',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7a6e-7df5-a548-fdaca3fb928f',2097327,'run-timeout','Order','run-timeout',1,1798317767278470986,1798317767278470986,9223372036854775807,0,0,0,'','','run-timeout','01a2b417-7a6e-7df5-a548-fdaca3fb928f',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7aa9-7067-8c09-550141dd70f8',2097351,'execution-timeout','Order','execution-timeout',6,1798317767337628657,1798317767337628657,1798317767423801604,5,468,3,'','','execution-timeout','01a2b417-7aa9-7067-8c09-550141dd70f8',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7b2c-76dd-a58b-9b43f050ccba',2097336,'workflow-retry','Order','workflow-retry',3,1798317767468116031,1798317767468116031,1798317767582825453,5,434,3,'','','workflow-retry','01a2b417-7b2c-76dd-a58b-9b43f050ccba',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7bcf-726f-85a3-fac28c3fcd79',2097343,'cron','Order','cron',1,1798317767631827043,1798317807631827043,9223372036854775807,0,0,0,'','','cron','01a2b417-7bcf-726f-85a3-fac28c3fcd79',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7bfa-7db5-a6cb-050267aa0769',2097350,'sticky','Order','sticky',1,1798317767674538981,1798317767674538981,9223372036854775807,0,0,0,'','','sticky','01a2b417-7bfa-7db5-a6cb-050267aa0769',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7ca9-72f9-ba3c-d62849934f7a',2097359,'signals-buffered','Order','signals-buffered',1,1798317767849530037,1798317767849530037,9223372036854775807,0,0,0,'','','signals-buffered','01a2b417-7ca9-72f9-ba3c-d62849934f7a',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7d3e-78e5-bb6e-2f1632cd6501',2097369,'activity-retrying','Order','activity-retrying',1,1798317767998451666,1798317767998451666,9223372036854775807,0,0,0,'','','activity-retrying','01a2b417-7d3e-78e5-bb6e-2f1632cd6501',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7e32-71eb-b6c1-f1ff04f85daf',2097382,'activity-heartbeat-timeout','Order','activity-heartbeat-timeout',1,1798317768242390978,1798317768242390978,9223372036854775807,0,0,0,'','','activity-heartbeat-timeout','01a2b417-7e32-71eb-b6c1-f1ff04f85daf',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7ee2-7346-abb4-db9f4f94fb20',2097360,'activity-startToClose-timeout','Order','activity-startToClose-timeout',1,1798317768418911357,1798317768418911357,9223372036854775807,0,0,0,'','','activity-startToClose-timeout','01a2b417-7ee2-7346-abb4-db9f4f94fb20',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-7f8e-7643-aba9-2e9d904dfe0a',2097370,'activity-scheduleToStart-timeout','Order','activity-scheduleToStart-timeout',1,1798317768590267970,1798317768590267970,9223372036854775807,0,0,0,'','','activity-scheduleToStart-timeout','01a2b417-7f8e-7643-aba9-2e9d904dfe0a',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-802f-7aae-9654-c30ed0a7e08e',2097394,'activity-scheduleToClose-timeout','Order','activity-scheduleToClose-timeout',1,1798317768751693113,1798317768751693113,9223372036854775807,0,0,0,'','','activity-scheduleToClose-timeout','01a2b417-802f-7aae-9654-c30ed0a7e08e',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-80dc-79f7-8ead-666317d1194d',2097374,'temporal-sys-scheduler:schedule-due','temporal-sys-scheduler-workflow','temporal-sys-per-ns-tq',1,1798317768924253158,1798317768924253158,9223372036854775807,0,0,0,'','','temporal-sys-scheduler:schedule-due','01a2b417-80dc-79f7-8ead-666317d1194d',X'0A93010A0C5363686564756C65496E666F1282010A1B0A08656E636F64696E67120F62696E6172792F70726F746F6275660A380A0B6D65737361676554797065122974656D706F72616C2E6170692E7363686564756C652E76312E5363686564756C654C697374496E666F12290A1612040A020801220608F0CDC0D9062A0608F0CDC0D90612070A054F72646572320608F0CDC0D906','{"Bool":{"TemporalSchedulePaused":false},"Datetime":{"ScheduleNextActionTime":1798317808000000000},"Int":{"ScheduleBufferedStartsCount":0,"ScheduleRunningWorkflowCount":0},"Keyword":{"TemporalNamespaceDivision":"TemporalScheduler"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-8116-7639-ac59-9d083905fffe',2097384,'temporal-sys-scheduler:schedule-paused','temporal-sys-scheduler-workflow','temporal-sys-per-ns-tq',1,1798317768982200764,1798317768982200764,9223372036854775807,0,0,0,'','','temporal-sys-scheduler:schedule-paused','01a2b417-8116-7639-ac59-9d083905fffe',X'0A82020A0C5363686564756C65496E666F12F1010A1B0A08656E636F64696E67120F62696E6172792F70726F746F6275660A380A0B6D65737361676554797065122974656D706F72616C2E6170692E7363686564756C652E76312E5363686564756C654C697374496E666F1297010A1612040A020801220608F0CDC0D9062A0608F0CDC0D90612070A054F7264657220012A6A0A0B08C9CDC0D90610C3E8ED05120B08C9CDC0D906109BA7EF205A4C0A247363686564756C652D7061757365642D323032362D31322D32365432303A34323A34395A122430316132623431372D383135362D376661652D396664382D3262643834646635643936316001320608F0CDC0D906','{"Bool":{"TemporalSchedulePaused":true},"Datetime":{"ScheduleNextActionTime":1798317808000000000},"Int":{"ScheduleBufferedStartsCount":1,"ScheduleRunningWorkflowCount":1},"Keyword":{"TemporalNamespaceDivision":"TemporalScheduler"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-8156-7fae-9fd8-2bd84df5d961',2097400,'schedule-paused-2026-12-26T20:42:49Z','Order','schedule-paused',1,1798317769046570009,1798317769046570009,9223372036854775807,0,0,0,'','','schedule-paused-2026-12-26T20:42:49Z','01a2b417-8156-7fae-9fd8-2bd84df5d961',X'','{"Datetime":{"TemporalScheduledStartTime":1798317769000000000},"Keyword":{"TemporalScheduledById":"schedule-paused"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-81bf-77e1-b405-df8fefb36dde',2097392,'batch-target-0','Order','batch-target-0',1,1798317769151868866,1798317769151868866,9223372036854775807,0,0,0,'','','batch-target-0','01a2b417-81bf-77e1-b405-df8fefb36dde',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-8234-77e1-856b-97bade4d811f',2097399,'batch-target-1','Order','batch-target-1',1,1798317769268646199,1798317769268646199,9223372036854775807,0,0,0,'','','batch-target-1','01a2b417-8234-77e1-856b-97bade4d811f',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-82a6-7870-90f6-b6e3b8f356a3',2097408,'batch-target-2','Order','batch-target-2',1,1798317769382593724,1798317769382593724,9223372036854775807,0,0,0,'','','batch-target-2','01a2b417-82a6-7870-90f6-b6e3b8f356a3',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-8337-78fc-87d3-4dc7cac99e5e',2097401,'batch','temporal-sys-batch-workflow-protobuf','temporal-sys-per-ns-tq',1,1798317769527083438,1798317769527083438,9223372036854775807,0,0,0,'','','batch','01a2b417-8337-78fc-87d3-4dc7cac99e5e',X'0A3C0A1662617463685F6F7065726174696F6E5F726561736F6E12220A160A08656E636F64696E67120A6A736F6E2F706C61696E120822726563616C6C220A3A0A1462617463685F6F7065726174696F6E5F7479706512220A160A08656E636F64696E67120A6A736F6E2F706C61696E1208227369676E616C22','{"Keyword":{"BatcherUser":"","TemporalNamespaceDivision":"TemporalBatcher"}}');
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-836e-775d-b275-c8435932cfbe',2097419,'','','',0,1798317770042418204,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-980a-7601-a223-0472272b9502',2097420,'blocked-signaled','Order','blocked-signaled',1,1798317774858554501,1798317774858554501,9223372036854775807,0,0,0,'','','blocked-signaled','01a2b417-980a-7601-a223-0472272b9502',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-981a-7cc0-b6dd-f4c6334fef34',2097423,'blocked-canceled','Order','blocked-canceled',1,1798317774874571672,1798317774874571672,9223372036854775807,0,0,0,'','','blocked-canceled','01a2b417-981a-7cc0-b6dd-f4c6334fef34',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','01a2b417-9843-7bbe-b266-80984b3cff18',2097406,'external-calls','Order','external-calls',1,1798317774915827945,1798317774915827945,9223372036854775807,0,0,0,'','','external-calls','01a2b417-9843-7bbe-b266-80984b3cff18',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','15037ca5-c530-4415-b7bd-75354c5f765a',2097340,'workflow-retry','Order','workflow-retry',1,1798317767582825453,1798317807582825453,9223372036854775807,0,0,0,'','','workflow-retry','15037ca5-c530-4415-b7bd-75354c5f765a',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','4af34f81-d03d-4baa-ae54-f3d6a167a709',2097355,'execution-timeout','Order','execution-timeout',1,1798317767423801604,1798317768337628657,9223372036854775807,0,0,0,'','','execution-timeout','4af34f81-d03d-4baa-ae54-f3d6a167a709',X'',NULL);
INSERT INTO "visibility" VALUES('069149a2-dcfa-423f-9578-2bda37c6895f','9620fbcb-cca3-4b46-9ba3-102d75601b76',2097198,'continued','Order','continued',1,1798317757240892587,1798317757856404367,9223372036854775807,0,0,0,'','','continued','9620fbcb-cca3-4b46-9ba3-102d75601b76',X'',NULL);
INSERT INTO "visibility" VALUES('50903bc9-3e4d-48d4-b5ec-1e409d4a3d35','01a2b417-3ea3-7101-a25c-1988566b2e36',2097160,'dead-letter','Order','dead-letter',1,1798317751971467150,1798317751971467150,9223372036854775807,0,0,0,'','','dead-letter','01a2b417-3ea3-7101-a25c-1988566b2e36',X'',NULL);
INSERT INTO "visibility" VALUES('5a2432c7-c8c4-4a52-b7cf-d37781aacea9','01a2b417-4b11-76ed-b444-1c5c95e86997',2097207,'in-local-namespace','Order','in-local-namespace',1,1798317755153331719,1798317755153331719,9223372036854775807,0,0,0,'','','in-local-namespace','01a2b417-4b11-76ed-b444-1c5c95e86997',X'',NULL);
INSERT INTO "visibility" VALUES('a838cdc6-de5c-4945-b7f7-ed630dfbe4d9','01a2b417-4087-7cd1-86d0-c5f76d6dc94a',2097166,'standby','Order','standby',1,1798317752455814995,1798317752455814995,9223372036854775807,0,0,0,'','','standby','01a2b417-4087-7cd1-86d0-c5f76d6dc94a',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('a838cdc6-de5c-4945-b7f7-ed630dfbe4d9','01a2b417-5de2-7533-a690-431209623bcf',2097277,'nexus-remote','Order','nexus-remote',1,1798317759970588484,1798317759970588484,9223372036854775807,0,0,0,'','','nexus-remote','01a2b417-5de2-7533-a690-431209623bcf',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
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
