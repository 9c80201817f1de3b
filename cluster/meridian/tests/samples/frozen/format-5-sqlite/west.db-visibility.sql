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
INSERT INTO "visibility" VALUES('41943e40-74e3-49ed-b3b8-fc10ba067734','01a2d01b-25f7-718d-bf0e-f62c2cb07fff',2097238,'in-local-namespace','Order','in-local-namespace',1,1798787769847593913,1798787769847593913,9223372036854775807,0,0,0,'','','in-local-namespace','01a2d01b-25f7-718d-bf0e-f62c2cb07fff',X'',NULL);
INSERT INTO "visibility" VALUES('4393c6cb-e133-4c2e-a427-3a211026e642','01a2d01b-42c8-7631-912c-6377f3092935',2097302,'held','Order','held',2,1798787777224330188,1798787777224330188,1798787777269798738,5,323,3,'','','held','01a2d01b-42c8-7631-912c-6377f3092935',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('566f4800-0883-4bde-a19c-d9d4e3eabcc3','01a2d018-addf-77f7-83bf-5c9d09f4a59a',2097160,'dead-letter','Order','dead-letter',1,1798787608031873051,1798787608031873051,9223372036854775807,0,0,0,'','','dead-letter','01a2d018-addf-77f7-83bf-5c9d09f4a59a',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d018-94f0-7712-ad39-dd3b00d4d2f9',2097152,'diverged','Order','diverged',1,1798787601648081276,1798787601648081276,9223372036854775807,0,0,0,'','','diverged','01a2d018-94f0-7712-ad39-dd3b00d4d2f9',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d018-95b3-7b4c-a047-7b696ba98d3d',2097156,'started-twice','Order','started-twice',5,1798787601843544190,1798787601843544190,1798787604673639729,3,360,2,'','','started-twice','01a2d018-95b3-7b4c-a047-7b696ba98d3d',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d018-9e71-755c-a608-458be26a1f93',2097152,'started-twice','Order','started-twice',1,1798787604081693817,1798787604081693817,9223372036854775807,0,0,0,'','','started-twice','01a2d018-9e71-755c-a608-458be26a1f93',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2291-754e-8e77-ef02221f07e5',2097181,'attributes-typed','Order','attributes-typed',1,1798787768977498601,1798787768977498601,9223372036854775807,0,0,0,'','','attributes-typed','01a2d01b-2291-754e-8e77-ef02221f07e5',X'','{"Bool":{"Bool01":true},"Datetime":{"Datetime01":1577934245000000000},"Double":{"Double01":4609434218613702656},"Int":{"Int01":-5},"Keyword":{"Keyword01":"c9"},"KeywordList":{"KeywordList01":["red","large"]},"Text":{"Text01":"Leave at the door"},"Words":{"Text01":["at","door","leave","the"],"Text01_phrase":" leave at the door "}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-23dd-76d3-ba84-5a4de5bec2d6',2097197,'completed','Order','completed',2,1798787769309895464,1798787769309895464,1798787769473795063,13,1143,7,'','','completed','01a2d01b-23dd-76d3-ba84-5a4de5bec2d6',X'0A260A0470616964121E0A160A08656E636F64696E67120A6A736F6E2F706C61696E1204747275650A280A046E6F746512200A160A08656E636F64696E67120A6A736F6E2F706C61696E1206226769667422','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-24ab-7fba-bc20-d614ec5ee70c',2097206,'failed','Order','failed',3,1798787769515501927,1798787769515501927,1798787769572813069,5,346,3,'','','failed','01a2d01b-24ab-7fba-bc20-d614ec5ee70c',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2504-72ef-be37-6dbe2a1d9dba',2097216,'canceled','Order','canceled',4,1798787769604554992,1798787769604554992,1798787769676689185,6,368,4,'','','canceled','01a2d01b-2504-72ef-be37-6dbe2a1d9dba',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2563-7df3-8d30-02366848431c',2097224,'terminated','Order','terminated',5,1798787769699580401,1798787769699580401,1798787769732941861,3,257,2,'','','terminated','01a2d01b-2563-7df3-8d30-02366848431c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-25a0-747a-9aca-5097a9b26a4c',2097192,'timed-out','Order','timed-out',7,1798787769760076561,1798787769760076561,1798787770764903385,3,234,2,'','','timed-out','01a2d01b-25a0-747a-9aca-5097a9b26a4c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-25ba-762b-9442-d962eadec95c',2097237,'','','',0,1798787770006627609,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-260d-7c57-9b16-9a2939cf857c',2097165,'task-waiting','Order','task-waiting',1,1798787769869827495,1798787769869827495,9223372036854775807,0,0,0,'','','task-waiting','01a2d01b-260d-7c57-9b16-9a2939cf857c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2649-76dd-ba83-cbdd996cc560',2097240,'task-failed','Order','task-failed',1,1798787769929459921,1798787769929459921,9223372036854775807,0,0,0,'','','task-failed','01a2d01b-2649-76dd-ba83-cbdd996cc560',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-269d-7c98-830a-a9866bcc7786',2097174,'timer-pending','Order','timer-pending',1,1798787770013212271,1798787770013212271,9223372036854775807,0,0,0,'','','timer-pending','01a2d01b-269d-7c98-830a-a9866bcc7786',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-26f1-7562-8015-a538faa139b2',2097182,'cancel-requested','Order','cancel-requested',1,1798787770097532806,1798787770097532806,9223372036854775807,0,0,0,'','','cancel-requested','01a2d01b-26f1-7562-8015-a538faa139b2',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-275e-7111-806b-06cadb43553a',2097251,'continued','Order','continued',6,1798787770206382556,1798787770206382556,1798787770248556556,5,403,3,'','','continued','01a2d01b-275e-7111-806b-06cadb43553a',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-27a8-76c4-98ce-a4320ec5748d',2097268,'reset','Order','reset',5,1798787770280140463,1798787770280140463,1798787770401392949,7,514,6,'','','reset','01a2d01b-27a8-76c4-98ce-a4320ec5748d',X'','{"KeywordList":{"BuildIds":["unversioned","unversioned:build-1"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2821-7a02-b7c2-ff112a36957f',2097271,'reset','Order','reset',1,1798787770401404685,1798787770401404685,9223372036854775807,0,0,0,'','','reset','01a2d01b-2821-7a02-b7c2-ff112a36957f',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2847-7f30-bb3b-771b1ca0827c',2097279,'parent','Order','parent',1,1798787770439550108,1798787770439550108,9223372036854775807,0,0,0,'','','parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2890-7db7-a139-a075e78fc664',2097186,'child','Order','child',1,1798787770512556726,1798787770512556726,9223372036854775807,0,0,0,'parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c','parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2897-7b0d-8380-8e9aa6aa5138',2097283,'orphan','Order','orphan',1,1798787770519489412,1798787770519489412,9223372036854775807,0,0,0,'parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c','parent','01a2d01b-2847-7f30-bb3b-771b1ca0827c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-299a-733d-b86c-97e54d53d479',2097296,'activity-waiting','Order','activity-waiting',1,1798787770778275098,1798787770778275098,9223372036854775807,0,0,0,'','','activity-waiting','01a2d01b-299a-733d-b86c-97e54d53d479',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2a4f-7200-9f76-541dfc7db799',2097304,'activity-running','Order','activity-running',1,1798787770959490133,1798787770959490133,9223372036854775807,0,0,0,'','','activity-running','01a2d01b-2a4f-7200-9f76-541dfc7db799',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2af8-7076-9b92-707e0b41c953',2097200,'activity-canceling','Order','activity-canceling',1,1798787771128713774,1798787771128713774,9223372036854775807,0,0,0,'','','activity-canceling','01a2d01b-2af8-7076-9b92-707e0b41c953',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2bc8-73d2-b586-4e27f6436dc8',2097317,'activity-large-input','Order','activity-large-input',1,1798787771336291433,1798787771336291433,9223372036854775807,0,0,0,'','','activity-large-input','01a2d01b-2bc8-73d2-b586-4e27f6436dc8',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2c3b-72bb-8d18-92a068ce51ba',2097325,'attributes-closed','Order','attributes-closed',2,1798787771451397249,1798787771451397249,1798787771545780001,5,547,3,'','','attributes-closed','01a2d01b-2c3b-72bb-8d18-92a068ce51ba',X'','{"Int":{"Int01":7},"Keyword":{"Keyword01":"c1"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2cb3-7a88-8543-d0e2da2d63ea',2097209,'attributes-open','Order','attributes-open',1,1798787771571566909,1798787771571566909,9223372036854775807,0,0,0,'','','attributes-open','01a2d01b-2cb3-7a88-8543-d0e2da2d63ea',X'','{"Int":{"Int01":0},"Keyword":{"Keyword01":"c1"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2cc6-76be-a31d-14580beb74a3',2097217,'attributes-upserted','Order','attributes-upserted',1,1798787771590351375,1798787771590351375,9223372036854775807,0,0,0,'','','attributes-upserted','01a2d01b-2cc6-76be-a31d-14580beb74a3',X'','{"Int":{"Int01":9},"Keyword":{"Keyword01":"c2"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2d23-7577-bf5e-58fdb736ee43',2097224,'updates','Order','updates',1,1798787771683659624,1798787771683659624,9223372036854775807,0,0,0,'','','updates','01a2d01b-2d23-7577-bf5e-58fdb736ee43',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2e05-7fdb-bd3b-ef8e2f7d0e0e',2097336,'paused','Order','paused',8,1798787771909568275,1798787771909568275,9223372036854775807,0,0,0,'','','paused','01a2d01b-2e05-7fdb-bd3b-ef8e2f7d0e0e',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["Workflow:paused","Reason:audit"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2ecc-774a-a78b-f947094275dc',2097239,'activity-paused','Order','activity-paused',1,1798787772108198987,1798787772108198987,9223372036854775807,0,0,0,'','','activity-paused','01a2d01b-2ecc-774a-a78b-f947094275dc',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Charge"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-2f73-738d-bef9-fd8dca3fb925',2097347,'activity-held','Order','activity-held',1,1798787772275691131,1798787772275691131,9223372036854775807,0,0,0,'','','activity-held','01a2d01b-2f73-738d-bef9-fd8dca3fb925',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Refund"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-314d-777e-8a7d-3eaadc52f13b',2097354,'nexus-remote-handler','Order','nexus-remote-handler',2,1798787772749720933,1798787772749720933,1798787782497614908,5,746,4,'','','nexus-remote-handler','01a2d01b-314d-777e-8a7d-3eaadc52f13b',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-31ea-71cb-aba8-4c8e7b434f35',2097250,'time-skipping','Order','time-skipping',1,1798787772906115049,1798787772906115049,9223372036854775807,0,0,0,'','','time-skipping','01a2d01b-31ea-71cb-aba8-4c8e7b434f35',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-328b-7beb-a091-6a4ae28169eb',2097259,'temporal-sys-activity:standalone-waiting','Charge','standalone-waiting',1,1798787773067753809,1798787773067753809,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-waiting','01a2d01b-328b-7beb-a091-6a4ae28169eb',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-32a8-7b2a-887c-f26ad894389d',2097262,'temporal-sys-activity:standalone-running','Charge','standalone-running',1,1798787773096446005,1798787773096446005,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-running','01a2d01b-32a8-7b2a-887c-f26ad894389d',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-32fb-7245-b868-57b464b8d831',2097273,'temporal-sys-activity:standalone-completed','Charge','standalone-completed',2,1798787773179779613,1798787773179779613,1798787773220431264,6,837,3,'','','temporal-sys-activity:standalone-completed','01a2d01b-32fb-7245-b868-57b464b8d831',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-36a0-7ecf-9355-3ec7f417db24',2097362,'versioned-pinned','Order','versioned',1,1798787774112278823,1798787774112278823,9223372036854775807,0,0,0,'','','versioned-pinned','01a2d01b-36a0-7ecf-9355-3ec7f417db24',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:a"],"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-36d5-7dbe-a28d-2bc51ed61d70',2097282,'versioned-auto-upgrade','Order','versioned',1,1798787774165544975,1798787774165544975,9223372036854775807,0,0,0,'','','versioned-auto-upgrade','01a2d01b-36d5-7dbe-a28d-2bc51ed61d70',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"AutoUpgrade"},"KeywordList":{"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-3801-7c05-a4d4-f84620f3a38e',2097288,'versioned-override','Order','versioned',1,1798787774465044480,1798787774465044480,9223372036854775807,0,0,0,'','','versioned-override','01a2d01b-3801-7c05-a4d4-f84620f3a38e',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:b","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:b"],"TemporalUsedWorkerDeploymentVersions":["shop:b"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-53b3-73d2-a2db-6ac088bacff9',2097311,'temporal-sys-nexus-operation:operation-completed','pay','operation-completed',2,1798787781555680999,1798787781555680999,1798787781585639428,5,906,2,'','','temporal-sys-nexus-operation:operation-completed','01a2d01b-53b3-73d2-a2db-6ac088bacff9',X'','{"Keyword":{"BatcherNamespace":"payments","TemporalNamespaceDivision":"TemporalNexusOperation"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-53fd-7447-a96a-eef5da21fde2',2097366,'temporal-sys-nexus-operation:operation-started','pay','operation-started',1,1798787781629372062,1798787781629372062,9223372036854775807,0,0,0,'','','temporal-sys-nexus-operation:operation-started','01a2d01b-53fd-7447-a96a-eef5da21fde2',X'','{"Keyword":{"BatcherNamespace":"payments","TemporalNamespaceDivision":"TemporalNexusOperation"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5423-7c90-9b6a-91e2c1123587',2097314,'operation-started','Order','operation-started',1,1798787781667664615,1798787781667664615,9223372036854775807,0,0,0,'','','operation-started','01a2d01b-5423-7c90-9b6a-91e2c1123587',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-546c-772e-85de-bbe18195b500',2097371,'temporal-sys-nexus-operation:operation-retrying','pay','operation-retrying',1,1798787781740049507,1798787781740049507,9223372036854775807,0,0,0,'','','temporal-sys-nexus-operation:operation-retrying','01a2d01b-546c-772e-85de-bbe18195b500',X'','{"Keyword":{"BatcherNamespace":"payments","TemporalNamespaceDivision":"TemporalNexusOperation"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-54ae-74e6-a000-d5d51981886e',2097382,'nexus-started','Order','nexus-started',1,1798787781806980653,1798787781806980653,9223372036854775807,0,0,0,'','','nexus-started','01a2d01b-54ae-74e6-a000-d5d51981886e',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-54fb-7571-922f-3caecedc10f7',2097317,'nexus-started-handler','Order','nexus-started-handler',1,1798787781883015420,1798787781883015420,9223372036854775807,0,0,0,'','','nexus-started-handler','01a2d01b-54fb-7571-922f-3caecedc10f7',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-55c3-70da-b7c7-1b31aacbf58b',2097325,'nexus-timeout','Order','nexus-timeout',1,1798787782083726319,1798787782083726319,9223372036854775807,0,0,0,'','','nexus-timeout','01a2d01b-55c3-70da-b7c7-1b31aacbf58b',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5638-73f5-aeba-6fa7eb86fb43',2097334,'nexus-canceling','Order','nexus-canceling',1,1798787782200437202,1798787782200437202,9223372036854775807,0,0,0,'','','nexus-canceling','01a2d01b-5638-73f5-aeba-6fa7eb86fb43',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5683-7c39-bb1c-de6639fee623',2097389,'nexus-canceling-handler','Order','nexus-canceling-handler',1,1798787782275893216,1798787782275893216,9223372036854775807,0,0,0,'','','nexus-canceling-handler','01a2d01b-5683-7c39-bb1c-de6639fee623',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-56da-71bb-9c01-56c1bc2e846b',2097347,'nexus-retrying','Order','nexus-retrying',1,1798787782362596359,1798787782362596359,9223372036854775807,0,0,0,'','','nexus-retrying','01a2d01b-56da-71bb-9c01-56c1bc2e846b',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5778-7517-abb7-8e2a6a8016e3',2097397,'timer-due','Order','timer-due',1,1798787782520217021,1798787782520217021,9223372036854775807,0,0,0,'','','timer-due','01a2d01b-5778-7517-abb7-8e2a6a8016e3',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-57a7-7dc2-b697-d7e706b1b005',2097361,'delayed','Order','delayed',1,1798787782567751357,1798787822567751357,9223372036854775807,0,0,0,'','','delayed','01a2d01b-57a7-7dc2-b697-d7e706b1b005',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-57b1-70d3-99b4-cbbd5c80fcad',2097364,'run-timeout','Order','run-timeout',1,1798787782577548701,1798787782577548701,9223372036854775807,0,0,0,'','','run-timeout','01a2d01b-57b1-70d3-99b4-cbbd5c80fcad',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-57c8-7b33-befe-6a3a52082aed',2097406,'execution-timeout','Order','execution-timeout',6,1798787782600040909,1798787782600040909,1798787782645350720,5,468,3,'','','execution-timeout','01a2d01b-57c8-7b33-befe-6a3a52082aed',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5803-7581-bb1a-172457b546e4',2097373,'workflow-retry','Order','workflow-retry',3,1798787782659751708,1798787782659751708,1798787782698968510,5,434,3,'','','workflow-retry','01a2d01b-5803-7581-bb1a-172457b546e4',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5845-7979-a05a-3c955755571c',2097414,'cron','Order','cron',1,1798787782725902329,1798787822725902329,9223372036854775807,0,0,0,'','','cron','01a2d01b-5845-7979-a05a-3c955755571c',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5850-721e-93f3-f9e612885755',2097385,'sticky','Order','sticky',1,1798787782736353056,1798787782736353056,9223372036854775807,0,0,0,'','','sticky','01a2d01b-5850-721e-93f3-f9e612885755',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-589b-788e-a54f-abf21e5348b5',2097417,'signals-buffered','Order','signals-buffered',1,1798787782811728309,1798787782811728309,9223372036854775807,0,0,0,'','','signals-buffered','01a2d01b-589b-788e-a54f-abf21e5348b5',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-58e7-7907-a5c5-bb6a7fd9192c',2097429,'activity-retrying','Order','activity-retrying',1,1798787782887566899,1798787782887566899,9223372036854775807,0,0,0,'','','activity-retrying','01a2d01b-58e7-7907-a5c5-bb6a7fd9192c',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5988-7beb-8526-c106aa5c3635',2097395,'activity-heartbeat-timeout','Order','activity-heartbeat-timeout',1,1798787783048631264,1798787783048631264,9223372036854775807,0,0,0,'','','activity-heartbeat-timeout','01a2d01b-5988-7beb-8526-c106aa5c3635',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-59cb-7855-ad7f-5d8404f14972',2097405,'activity-startToClose-timeout','Order','activity-startToClose-timeout',1,1798787783115948774,1798787783115948774,9223372036854775807,0,0,0,'','','activity-startToClose-timeout','01a2d01b-59cb-7855-ad7f-5d8404f14972',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5a1b-7f54-8dd7-0fbabc3f77bb',2097442,'activity-scheduleToStart-timeout','Order','activity-scheduleToStart-timeout',1,1798787783195917733,1798787783195917733,9223372036854775807,0,0,0,'','','activity-scheduleToStart-timeout','01a2d01b-5a1b-7f54-8dd7-0fbabc3f77bb',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5a68-7b4d-afc2-09d936c615e9',2097415,'activity-scheduleToClose-timeout','Order','activity-scheduleToClose-timeout',1,1798787783272449399,1798787783272449399,9223372036854775807,0,0,0,'','','activity-scheduleToClose-timeout','01a2d01b-5a68-7b4d-afc2-09d936c615e9',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5b06-7b73-afef-c02d5c0f4ec5',2097446,'temporal-sys-scheduler:schedule-due','temporal-sys-scheduler-workflow','temporal-sys-per-ns-tq',1,1798787783430941988,1798787783430941988,9223372036854775807,0,0,0,'','','temporal-sys-scheduler:schedule-due','01a2d01b-5b06-7b73-afef-c02d5c0f4ec5',X'0A93010A0C5363686564756C65496E666F1282010A380A0B6D65737361676554797065122974656D706F72616C2E6170692E7363686564756C652E76312E5363686564756C654C697374496E666F0A1B0A08656E636F64696E67120F62696E6172792F70726F746F62756612290A1612040A020801220608EFA5DDD9062A0608EFA5DDD90612070A054F72646572320608EFA5DDD906','{"Bool":{"TemporalSchedulePaused":false},"Datetime":{"ScheduleNextActionTime":1798787823000000000},"Int":{"ScheduleBufferedStartsCount":0,"ScheduleRunningWorkflowCount":0},"Keyword":{"TemporalNamespaceDivision":"TemporalScheduler"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5b33-74c1-98fb-4969c585bb06',2097428,'temporal-sys-scheduler:schedule-paused','temporal-sys-scheduler-workflow','temporal-sys-per-ns-tq',1,1798787783475679041,1798787783475679041,9223372036854775807,0,0,0,'','','temporal-sys-scheduler:schedule-paused','01a2d01b-5b33-74c1-98fb-4969c585bb06',X'0A84020A0C5363686564756C65496E666F12F3010A380A0B6D65737361676554797065122974656D706F72616C2E6170692E7363686564756C652E76312E5363686564756C654C697374496E666F0A1B0A08656E636F64696E67120F62696E6172792F70726F746F6275661299010A1612040A020801220608EFA5DDD9062A0608EFA5DDD90612070A054F7264657220012A6C0A0C08C7A5DDD90610CEA0C4ED01120C08C7A5DDD90610B69DDAFD015A4C0A247363686564756C652D7061757365642D323032372D30312D30315430373A31363A32335A122430316132643031622D356235632D373763352D383163632D6261346539346638366339356001320608EFA5DDD906','{"Bool":{"TemporalSchedulePaused":true},"Datetime":{"ScheduleNextActionTime":1798787823000000000},"Int":{"ScheduleBufferedStartsCount":1,"ScheduleRunningWorkflowCount":1},"Keyword":{"TemporalNamespaceDivision":"TemporalScheduler"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5b5c-77c5-81cc-ba4e94f86c95',2097449,'schedule-paused-2027-01-01T07:16:23Z','Order','schedule-paused',1,1798787783516703776,1798787783516703776,9223372036854775807,0,0,0,'','','schedule-paused-2027-01-01T07:16:23Z','01a2d01b-5b5c-77c5-81cc-ba4e94f86c95',X'','{"Datetime":{"TemporalScheduledStartTime":1798787783000000000},"Keyword":{"TemporalScheduledById":"schedule-paused"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5b9e-7503-b83b-d6ed06d39352',2097459,'batch-target-0','Order','batch-target-0',1,1798787783582920963,1798787783582920963,9223372036854775807,0,0,0,'','','batch-target-0','01a2d01b-5b9e-7503-b83b-d6ed06d39352',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5be6-7707-ab33-2c659734582f',2097466,'batch-target-1','Order','batch-target-1',1,1798787783654656233,1798787783654656233,9223372036854775807,0,0,0,'','','batch-target-1','01a2d01b-5be6-7707-ab33-2c659734582f',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5c37-725a-bbd8-71bb26f362e3',2097436,'batch-target-2','Order','batch-target-2',1,1798787783735670419,1798787783735670419,9223372036854775807,0,0,0,'','','batch-target-2','01a2d01b-5c37-725a-bbd8-71bb26f362e3',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5c73-7b68-ab8d-4862b00c5487',2097468,'batch','temporal-sys-batch-workflow-protobuf','temporal-sys-per-ns-tq',1,1798787783795705266,1798787783795705266,9223372036854775807,0,0,0,'','','batch','01a2d01b-5c73-7b68-ab8d-4862b00c5487',X'0A3A0A1462617463685F6F7065726174696F6E5F7479706512220A160A08656E636F64696E67120A6A736F6E2F706C61696E1208227369676E616C220A3C0A1662617463685F6F7065726174696F6E5F726561736F6E12220A160A08656E636F64696E67120A6A736F6E2F706C61696E120822726563616C6C22','{"Keyword":{"BatcherUser":"","TemporalNamespaceDivision":"TemporalBatcher"}}');
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-5c87-72c0-93d0-f4fa91e33b09',2097483,'','','',0,1798787783972088946,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-70a0-70c1-a113-93401b19bece',2097484,'blocked-signaled','Order','blocked-signaled',1,1798787788960526678,1798787788960526678,9223372036854775807,0,0,0,'','','blocked-signaled','01a2d01b-70a0-70c1-a113-93401b19bece',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-70b6-7cc8-9b4b-e1763a5933fc',2097438,'blocked-canceled','Order','blocked-canceled',1,1798787788982543581,1798787788982543581,9223372036854775807,0,0,0,'','','blocked-canceled','01a2d01b-70b6-7cc8-9b4b-e1763a5933fc',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','01a2d01b-70cd-7788-80bd-31b34ede0596',2097487,'external-calls','Order','external-calls',1,1798787789005604377,1798787789005604377,9223372036854775807,0,0,0,'','','external-calls','01a2d01b-70cd-7788-80bd-31b34ede0596',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','42cded1e-8e0a-4830-82f1-775e68509608',2097377,'workflow-retry','Order','workflow-retry',1,1798787782698968510,1798787822698968510,9223372036854775807,0,0,0,'','','workflow-retry','42cded1e-8e0a-4830-82f1-775e68509608',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','ba1477e9-f805-455a-b71d-9009fe5973cc',2097410,'execution-timeout','Order','execution-timeout',1,1798787782645350720,1798787783600040909,9223372036854775807,0,0,0,'','','execution-timeout','ba1477e9-f805-455a-b71d-9009fe5973cc',X'',NULL);
INSERT INTO "visibility" VALUES('61522eb9-1bd6-4fec-b8e5-11cbed92d3c0','ed49349e-5be9-4874-800c-7ea2233a5f6b',2097255,'continued','Order','continued',1,1798787770248556556,1798787771206382556,9223372036854775807,0,0,0,'','','continued','ed49349e-5be9-4874-800c-7ea2233a5f6b',X'',NULL);
INSERT INTO "visibility" VALUES('d300c5fe-3400-462c-add8-277f22f9acf2','01a2d01b-11b4-794e-a990-268ba84c64da',2097176,'taken-over','Order','taken-over',1,1798787764660881436,1798787764660881436,9223372036854775807,0,0,0,'','','taken-over','01a2d01b-11b4-794e-a990-268ba84c64da',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('d5dc9326-7f41-4ee0-9eb3-acb616c24ae8','01a2d018-c363-721a-82ff-b35a3fff7801',2097167,'standby','Order','standby',1,1798787613539601363,1798787613539601363,9223372036854775807,0,0,0,'','','standby','01a2d018-c363-721a-82ff-b35a3fff7801',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('d5dc9326-7f41-4ee0-9eb3-acb616c24ae8','01a2d018-c447-7900-b3b7-4ddb8d076e53',2097159,'parked','Order','parked',1,1798787613767737955,1798787613767737955,9223372036854775807,0,0,0,'','','parked','01a2d018-c447-7900-b3b7-4ddb8d076e53',X'',NULL);
INSERT INTO "visibility" VALUES('d5dc9326-7f41-4ee0-9eb3-acb616c24ae8','01a2d01b-30c9-7b86-ba64-42a25fb1daba',2097353,'nexus-remote','Order','nexus-remote',1,1798787772617472885,1798787772617472885,9223372036854775807,0,0,0,'','','nexus-remote','01a2d01b-30c9-7b86-ba64-42a25fb1daba',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4231502-55d5-43e6-aaa5-78a4e5421a7a','01a2d01b-38cf-7b30-8842-d6b3c13c7748',2097294,'unarchived','Order','unarchived',2,1798787774671653876,1798787774671653876,1798787774709127494,5,334,3,'','','unarchived','01a2d01b-38cf-7b30-8842-d6b3c13c7748',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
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
