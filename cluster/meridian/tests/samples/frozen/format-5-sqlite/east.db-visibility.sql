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
CREATE TABLE schema_version_level (
    version BIGINT NOT NULL PRIMARY KEY,
    min_format_level BIGINT NOT NULL
);
INSERT INTO "schema_version_level" VALUES(1,1);
INSERT INTO "schema_version_level" VALUES(2,2);
INSERT INTO "schema_version_level" VALUES(3,2);
INSERT INTO "schema_version_level" VALUES(4,2);
INSERT INTO "schema_version_level" VALUES(5,2);
INSERT INTO "schema_version_level" VALUES(6,2);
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
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d018-94f0-7712-ad39-dd3b00d4d2f9',1048580,'diverged','Order','diverged',1,1798787601648081276,1798787601648081276,9223372036854775807,0,0,0,'','','diverged','01a2d018-94f0-7712-ad39-dd3b00d4d2f9',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d018-95b3-7b4c-a047-7b696ba98d3d',2097157,'started-twice','Order','started-twice',5,1798787601843544190,1798787601843544190,1798787604673639729,3,360,2,'','','started-twice','01a2d018-95b3-7b4c-a047-7b696ba98d3d',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d018-9e71-755c-a608-458be26a1f93',2097152,'started-twice','Order','started-twice',1,1798787604081693817,1798787604081693817,9223372036854775807,0,0,0,'','','started-twice','01a2d018-9e71-755c-a608-458be26a1f93',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2291-754e-8e77-ef02221f07e5',2097179,'attributes-typed','Order','attributes-typed',1,1798787768977498601,1798787768977498601,9223372036854775807,0,0,0,'','','attributes-typed','01a2d01b-2291-754e-8e77-ef02221f07e5',X'','{"Bool":{"Bool01":true},"Datetime":{"Datetime01":1577934245000000000},"Double":{"Double01":4609434218613702656},"Int":{"Int01":-5},"Keyword":{"Keyword01":"c9"},"KeywordList":{"KeywordList01":["red","large"]},"Text":{"Text01":"Leave at the door"},"Words":{"Text01":["at","door","leave","the"],"Text01_phrase":" leave at the door "}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-23dd-76d3-ba84-5a4de5bec2d6',2097190,'completed','Order','completed',2,1798787769309895464,1798787769309895464,1798787769473795063,13,1143,6,'','','completed','01a2d01b-23dd-76d3-ba84-5a4de5bec2d6',X'0A260A0470616964121E0A160A08656E636F64696E67120A6A736F6E2F706C61696E1204747275650A280A046E6F746512200A160A08656E636F64696E67120A6A736F6E2F706C61696E1206226769667422','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-24ab-7fba-bc20-d614ec5ee70c',2097197,'failed','Order','failed',3,1798787769515501927,1798787769515501927,1798787769572813069,5,346,3,'','','failed','01a2d01b-24ab-7fba-bc20-d614ec5ee70c',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2504-72ef-be37-6dbe2a1d9dba',2097205,'canceled','Order','canceled',4,1798787769604554992,1798787769604554992,1798787769676689185,6,368,4,'','','canceled','01a2d01b-2504-72ef-be37-6dbe2a1d9dba',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2563-7df3-8d30-02366848431c',2097211,'terminated','Order','terminated',5,1798787769699580401,1798787769699580401,1798787769732941861,3,257,2,'','','terminated','01a2d01b-2563-7df3-8d30-02366848431c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-25a0-747a-9aca-5097a9b26a4c',2097182,'timed-out','Order','timed-out',7,1798787769760076561,1798787769760076561,1798787770764903385,3,234,2,'','','timed-out','01a2d01b-25a0-747a-9aca-5097a9b26a4c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-25ba-762b-9442-d962eadec95c',2097219,'','','',0,1798787769954233547,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-260d-7c57-9b16-9a2939cf857c',2097163,'task-waiting','Order','task-waiting',1,1798787769869827495,1798787769869827495,9223372036854775807,0,0,0,'','','task-waiting','01a2d01b-260d-7c57-9b16-9a2939cf857c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2649-76dd-ba83-cbdd996cc560',2097220,'task-failed','Order','task-failed',1,1798787769929459921,1798787769929459921,9223372036854775807,0,0,0,'','','task-failed','01a2d01b-2649-76dd-ba83-cbdd996cc560',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-269d-7c98-830a-a9866bcc7786',2097170,'timer-pending','Order','timer-pending',1,1798787770013212271,1798787770013212271,9223372036854775807,0,0,0,'','','timer-pending','01a2d01b-269d-7c98-830a-a9866bcc7786',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-26f1-7562-8015-a538faa139b2',2097176,'cancel-requested','Order','cancel-requested',1,1798787770097532806,1798787770097532806,9223372036854775807,0,0,0,'','','cancel-requested','01a2d01b-26f1-7562-8015-a538faa139b2',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-275e-7111-806b-06cadb43553a',2097227,'continued','Order','continued',6,1798787770206382556,1798787770206382556,1798787770248556556,5,403,3,'','','continued','01a2d01b-275e-7111-806b-06cadb43553a',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-27a8-76c4-98ce-a4320ec5748d',2097239,'reset','Order','reset',5,1798787770280140463,1798787770280140463,1798787770401392949,7,514,5,'','','reset','01a2d01b-27a8-76c4-98ce-a4320ec5748d',X'','{"KeywordList":{"BuildIds":["unversioned","unversioned:build-1"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2821-7a02-b7c2-ff112a36957f',2097244,'reset','Order','reset',1,1798787770401404685,1798787770401404685,9223372036854775807,0,0,0,'','','reset','01a2d01b-2821-7a02-b7c2-ff112a36957f',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2847-7f30-bb3b-771b1ca0827c',2097249,'parent','Order','parent',1,1798787770439550108,1798787770439550108,9223372036854775807,0,0,0,'','','parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2890-7db7-a139-a075e78fc664',2097178,'child','Order','child',1,1798787770512556726,1798787770512556726,9223372036854775807,0,0,0,'parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c','parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2897-7b0d-8380-8e9aa6aa5138',2097253,'orphan','Order','orphan',1,1798787770519489412,1798787770519489412,9223372036854775807,0,0,0,'parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c','parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-299a-733d-b86c-97e54d53d479',2097260,'activity-waiting','Order','activity-waiting',1,1798787770778275098,1798787770778275098,9223372036854775807,0,0,0,'','','activity-waiting','01a2d01b-299a-733d-b86c-97e54d53d479',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2a4f-7200-9f76-541dfc7db799',2097266,'activity-running','Order','activity-running',1,1798787770959490133,1798787770959490133,9223372036854775807,0,0,0,'','','activity-running','01a2d01b-2a4f-7200-9f76-541dfc7db799',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2af8-7076-9b92-707e0b41c953',2097188,'activity-canceling','Order','activity-canceling',1,1798787771128713774,1798787771128713774,9223372036854775807,0,0,0,'','','activity-canceling','01a2d01b-2af8-7076-9b92-707e0b41c953',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2bc8-73d2-b586-4e27f6436dc8',2097276,'activity-large-input','Order','activity-large-input',1,1798787771336291433,1798787771336291433,9223372036854775807,0,0,0,'','','activity-large-input','01a2d01b-2bc8-73d2-b586-4e27f6436dc8',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2c3b-72bb-8d18-92a068ce51ba',2097282,'attributes-closed','Order','attributes-closed',2,1798787771451397249,1798787771451397249,1798787771545780001,5,547,3,'','','attributes-closed','01a2d01b-2c3b-72bb-8d18-92a068ce51ba',X'','{"Int":{"Int01":7},"Keyword":{"Keyword01":"c1"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2cb3-7a88-8543-d0e2da2d63ea',2097195,'attributes-open','Order','attributes-open',1,1798787771571566909,1798787771571566909,9223372036854775807,0,0,0,'','','attributes-open','01a2d01b-2cb3-7a88-8543-d0e2da2d63ea',X'','{"Int":{"Int01":0},"Keyword":{"Keyword01":"c1"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2cc6-76be-a31d-14580beb74a3',2097201,'attributes-upserted','Order','attributes-upserted',1,1798787771590351375,1798787771590351375,9223372036854775807,0,0,0,'','','attributes-upserted','01a2d01b-2cc6-76be-a31d-14580beb74a3',X'','{"Int":{"Int01":9},"Keyword":{"Keyword01":"c2"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2d23-7577-bf5e-58fdb736ee43',2097206,'updates','Order','updates',1,1798787771683659624,1798787771683659624,9223372036854775807,0,0,0,'','','updates','01a2d01b-2d23-7577-bf5e-58fdb736ee43',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2e05-7fdb-bd3b-ef8e2f7d0e0e',2097290,'paused','Order','paused',8,1798787771909568275,1798787771909568275,9223372036854775807,0,0,0,'','','paused','01a2d01b-2e05-7fdb-bd3b-ef8e2f7d0e0e',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["Workflow:paused","Reason:audit"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2ecc-774a-a78b-f947094275dc',2097216,'activity-paused','Order','activity-paused',1,1798787772108198987,1798787772108198987,9223372036854775807,0,0,0,'','','activity-paused','01a2d01b-2ecc-774a-a78b-f947094275dc',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Charge"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2f73-738d-bef9-fd8dca3fb925',2097298,'activity-held','Order','activity-held',1,1798787772275691131,1798787772275691131,9223372036854775807,0,0,0,'','','activity-held','01a2d01b-2f73-738d-bef9-fd8dca3fb925',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Refund"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-314d-777e-8a7d-3eaadc52f13b',2097217,'nexus-remote-handler','Order','nexus-remote-handler',1,1798787772749720933,1798787772749720933,9223372036854775807,0,0,0,'','','nexus-remote-handler','01a2d01b-314d-777e-8a7d-3eaadc52f13b',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-31ea-71cb-aba8-4c8e7b434f35',2097224,'time-skipping','Order','time-skipping',1,1798787772906115049,1798787772906115049,9223372036854775807,0,0,0,'','','time-skipping','01a2d01b-31ea-71cb-aba8-4c8e7b434f35',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-328b-7beb-a091-6a4ae28169eb',2097230,'temporal-sys-activity:standalone-waiting','Charge','standalone-waiting',1,1798787773067753809,1798787773067753809,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-waiting','01a2d01b-328b-7beb-a091-6a4ae28169eb',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-32a8-7b2a-887c-f26ad894389d',2097232,'temporal-sys-activity:standalone-running','Charge','standalone-running',1,1798787773096446005,1798787773096446005,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-running','01a2d01b-32a8-7b2a-887c-f26ad894389d',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-32fb-7245-b868-57b464b8d831',2097241,'temporal-sys-activity:standalone-completed','Charge','standalone-completed',2,1798787773179779613,1798787773179779613,1798787773220431264,6,837,2,'','','temporal-sys-activity:standalone-completed','01a2d01b-32fb-7245-b868-57b464b8d831',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-36a0-7ecf-9355-3ec7f417db24',2097315,'versioned-pinned','Order','versioned',1,1798787774112278823,1798787774112278823,9223372036854775807,0,0,0,'','','versioned-pinned','01a2d01b-36a0-7ecf-9355-3ec7f417db24',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:a"],"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-36d5-7dbe-a28d-2bc51ed61d70',2097246,'versioned-auto-upgrade','Order','versioned',1,1798787774165544975,1798787774165544975,9223372036854775807,0,0,0,'','','versioned-auto-upgrade','01a2d01b-36d5-7dbe-a28d-2bc51ed61d70',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"AutoUpgrade"},"KeywordList":{"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-3801-7c05-a4d4-f84620f3a38e',2097250,'versioned-override','Order','versioned',1,1798787774465044480,1798787774465044480,9223372036854775807,0,0,0,'','','versioned-override','01a2d01b-3801-7c05-a4d4-f84620f3a38e',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:b","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:b"],"TemporalUsedWorkerDeploymentVersions":["shop:b"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','ed49349e-5be9-4874-800c-7ea2233a5f6b',2097230,'continued','Order','continued',1,1798787770248556556,1798787771206382556,9223372036854775807,0,0,0,'','','continued','ed49349e-5be9-4874-800c-7ea2233a5f6b',X'',NULL);
INSERT INTO "visibility" VALUES('d300c5fe-3400-462c-add8-277f22f9acf2','01a2d01b-11b4-794e-a990-268ba84c64da',2097175,'taken-over','Order','taken-over',1,1798787764660881436,1798787764660881436,9223372036854775807,0,0,0,'','','taken-over','01a2d01b-11b4-794e-a990-268ba84c64da',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('d5dc9326-7f41-4ee0-9eb3-acb616c24ae8','01a2d018-c363-721a-82ff-b35a3fff7801',2097166,'standby','Order','standby',1,1798787613539601363,1798787613539601363,9223372036854775807,0,0,0,'','','standby','01a2d018-c363-721a-82ff-b35a3fff7801',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('d5dc9326-7f41-4ee0-9eb3-acb616c24ae8','01a2d018-c447-7900-b3b7-4ddb8d076e53',2097157,'parked','Order','parked',1,1798787613767737955,1798787613767737955,9223372036854775807,0,0,0,'','','parked','01a2d018-c447-7900-b3b7-4ddb8d076e53',X'',NULL);
INSERT INTO "visibility" VALUES('d5dc9326-7f41-4ee0-9eb3-acb616c24ae8','01a2d01b-30c9-7b86-ba64-42a25fb1daba',2097304,'nexus-remote','Order','nexus-remote',1,1798787772617472885,1798787772617472885,9223372036854775807,0,0,0,'','','nexus-remote','01a2d01b-30c9-7b86-ba64-42a25fb1daba',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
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
