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
INSERT INTO "visibility" VALUES('4a81c597-0c5b-4aa7-878b-2eb357368d6d','01a2c2cd-0358-7f8a-9f15-27e6c118168b',2097172,'in-local-namespace','Order','in-local-namespace',1,1798564545368488423,1798564545368488423,9223372036854775807,0,0,0,'','','in-local-namespace','01a2c2cd-0358-7f8a-9f15-27e6c118168b',X'',NULL);
INSERT INTO "visibility" VALUES('564d96a3-2fc9-40d0-84cb-cb270a55af66','01a2c2ca-ced3-7e02-a57b-15bc0bc9b110',2097158,'standby','Order','standby',1,1798564400851392589,1798564400851392589,9223372036854775807,0,0,0,'','','standby','01a2c2ca-ced3-7e02-a57b-15bc0bc9b110',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('564d96a3-2fc9-40d0-84cb-cb270a55af66','01a2c2ca-cfb6-7043-aef3-157be975c26b',2097161,'parked','Order','parked',1,1798564401078393295,1798564401078393295,9223372036854775807,0,0,0,'','','parked','01a2c2ca-cfb6-7043-aef3-157be975c26b',X'',NULL);
INSERT INTO "visibility" VALUES('564d96a3-2fc9-40d0-84cb-cb270a55af66','01a2c2cd-07e6-77cf-9cbb-40c8082bbeb2',2097286,'nexus-remote','Order','nexus-remote',1,1798564546534164751,1798564546534164751,9223372036854775807,0,0,0,'','','nexus-remote','01a2c2cd-07e6-77cf-9cbb-40c8082bbeb2',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('7cd861bb-2df7-4edf-91fe-b521cebd632a','01a2c2cd-0c43-7835-934d-75aac1275b66',2097320,'unarchived','Order','unarchived',2,1798564547651065477,1798564547651065477,1798564547672155714,5,334,3,'','','unarchived','01a2c2cd-0c43-7835-934d-75aac1275b66',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('ab31995b-f6a9-49ec-b9b7-917a1440d897','01a2c2ca-b9fa-7ec1-8319-c5272fae42b6',2097152,'dead-letter','Order','dead-letter',1,1798564395514589898,1798564395514589898,9223372036854775807,0,0,0,'','','dead-letter','01a2c2ca-b9fa-7ec1-8319-c5272fae42b6',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2ca-a2a8-7081-9ff4-913244921649',2097158,'diverged','Order','diverged',1,1798564389544123895,1798564389544123895,9223372036854775807,0,0,0,'','','diverged','01a2c2ca-a2a8-7081-9ff4-913244921649',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2ca-a39c-7981-880e-bd37af89d4fb',2097155,'started-twice','Order','started-twice',5,1798564389788731737,1798564389788731737,1798564392127154960,3,359,2,'','','started-twice','01a2c2ca-a39c-7981-880e-bd37af89d4fb',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2ca-abe7-745b-84af-a93e84fe7434',2097152,'started-twice','Order','started-twice',1,1798564391911737774,1798564391911737774,9223372036854775807,0,0,0,'','','started-twice','01a2c2ca-abe7-745b-84af-a93e84fe7434',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-017d-77a9-9c9f-9d0ea60ecb60',2097161,'attributes-typed','Order','attributes-typed',1,1798564544893455143,1798564544893455143,9223372036854775807,0,0,0,'','','attributes-typed','01a2c2cd-017d-77a9-9c9f-9d0ea60ecb60',X'','{"Bool":{"Bool01":true},"Datetime":{"Datetime01":1577934245000000000},"Double":{"Double01":4609434218613702656},"Int":{"Int01":-5},"Keyword":{"Keyword01":"c9"},"KeywordList":{"KeywordList01":["red","large"]},"Text":{"Text01":"Leave at the door"},"Words":{"Text01":["at","door","leave","the"],"Text01_phrase":" leave at the door "}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0279-72b4-8fac-43fe46328115',2097177,'completed','Order','completed',2,1798564545145508857,1798564545145508857,1798564545209550834,13,1130,7,'','','completed','01a2c2cd-0279-72b4-8fac-43fe46328115',X'0A280A046E6F746512200A160A08656E636F64696E67120A6A736F6E2F706C61696E12062267696674220A260A0470616964121E0A160A08656E636F64696E67120A6A736F6E2F706C61696E120474727565','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-02c9-7e56-a638-0d33997bcb4e',2097186,'failed','Order','failed',3,1798564545225845439,1798564545225845439,1798564545260658678,5,341,3,'','','failed','01a2c2cd-02c9-7e56-a638-0d33997bcb4e',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-02fd-72e3-81df-69ee2f8196a4',2097196,'canceled','Order','canceled',4,1798564545277727454,1798564545277727454,1798564545310933139,6,368,4,'','','canceled','01a2c2cd-02fd-72e3-81df-69ee2f8196a4',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-032a-72dc-bd75-08a1a3d39e39',2097204,'terminated','Order','terminated',5,1798564545322079901,1798564545322079901,1798564545326771298,3,257,2,'','','terminated','01a2c2cd-032a-72dc-bd75-08a1a3d39e39',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-033c-7797-aacd-002943f94c2d',2097276,'timed-out','Order','timed-out',7,1798564545340004612,1798564545340004612,1798564546341665018,3,234,2,'','','timed-out','01a2c2cd-033c-7797-aacd-002943f94c2d',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0349-7a46-bb33-36eaa3bc8f67',2097174,'','','',0,1798564545477508811,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0363-7c21-9ec4-a02c984df5ff',2097175,'task-waiting','Order','task-waiting',1,1798564545379506734,1798564545379506734,9223372036854775807,0,0,0,'','','task-waiting','01a2c2cd-0363-7c21-9ec4-a02c984df5ff',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0376-7e66-940b-511e0e859f41',2097179,'task-failed','Order','task-failed',1,1798564545398127540,1798564545398127540,9223372036854775807,0,0,0,'','','task-failed','01a2c2cd-0376-7e66-940b-511e0e859f41',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-038c-7e8a-a4d5-f297b4071be8',2097191,'timer-pending','Order','timer-pending',1,1798564545420321457,1798564545420321457,9223372036854775807,0,0,0,'','','timer-pending','01a2c2cd-038c-7e8a-a4d5-f297b4071be8',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-03aa-78ba-a550-d48150ab80af',2097199,'cancel-requested','Order','cancel-requested',1,1798564545450576289,1798564545450576289,9223372036854775807,0,0,0,'','','cancel-requested','01a2c2cd-03aa-78ba-a550-d48150ab80af',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-03db-7ec8-a324-1078b8e07c19',2097216,'continued','Order','continued',6,1798564545499776436,1798564545499776436,1798564545521258437,5,408,3,'','','continued','01a2c2cd-03db-7ec8-a324-1078b8e07c19',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0406-7903-bee7-65c79ef5031f',2097213,'reset','Order','reset',5,1798564545542287530,1798564545542287530,1798564545594425946,7,514,6,'','','reset','01a2c2cd-0406-7903-bee7-65c79ef5031f',X'','{"KeywordList":{"BuildIds":["unversioned","unversioned:build-1"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-043a-74c3-a243-48f707dc2f98',2097216,'reset','Order','reset',1,1798564545594436175,1798564545594436175,9223372036854775807,0,0,0,'','','reset','01a2c2cd-043a-74c3-a243-48f707dc2f98',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0445-72df-a36c-8658b067ecb5',2097224,'parent','Order','parent',1,1798564545605562869,1798564545605562869,9223372036854775807,0,0,0,'','','parent','01a2c2cd-0445-72df-a36c-8658b067ecb5',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-045b-79bc-977d-88bc3f67df8a',2097228,'child','Order','child',1,1798564545627435553,1798564545627435553,9223372036854775807,0,0,0,'parent','01a2c2cd-0445-72df-a36c-8658b067ecb5','parent','01a2c2cd-0445-72df-a36c-8658b067ecb5',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-045c-7f45-808f-ba3084f554ce',2097223,'orphan','Order','orphan',1,1798564545628055145,1798564545628055145,9223372036854775807,0,0,0,'parent','01a2c2cd-0445-72df-a36c-8658b067ecb5','parent','01a2c2cd-0445-72df-a36c-8658b067ecb5',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0542-7212-998e-bc94bdd35203',2097241,'activity-waiting','Order','activity-waiting',1,1798564545858351952,1798564545858351952,9223372036854775807,0,0,0,'','','activity-waiting','01a2c2cd-0542-7212-998e-bc94bdd35203',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0572-766e-bdbb-9d0e2bc4694d',2097233,'activity-running','Order','activity-running',1,1798564545906467285,1798564545906467285,9223372036854775807,0,0,0,'','','activity-running','01a2c2cd-0572-766e-bdbb-9d0e2bc4694d',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-05a4-7e00-85c6-f1d9a5ce68e7',2097244,'activity-canceling','Order','activity-canceling',1,1798564545956383354,1798564545956383354,9223372036854775807,0,0,0,'','','activity-canceling','01a2c2cd-05a4-7e00-85c6-f1d9a5ce68e7',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-05e6-7081-9406-5a1cc87c19a6',2097249,'attributes-closed','Order','attributes-closed',2,1798564546022947601,1798564546022947601,1798564546044513850,5,542,3,'','','attributes-closed','01a2c2cd-05e6-7081-9406-5a1cc87c19a6',X'','{"Int":{"Int01":7},"Keyword":{"Keyword01":"c1"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0603-7278-b7be-386b6c6802f5',2097253,'attributes-open','Order','attributes-open',1,1798564546051978307,1798564546051978307,9223372036854775807,0,0,0,'','','attributes-open','01a2c2cd-0603-7278-b7be-386b6c6802f5',X'','{"Int":{"Int01":0},"Keyword":{"Keyword01":"c1"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-060d-77d5-a7eb-36627672ca4e',2097258,'attributes-upserted','Order','attributes-upserted',1,1798564546061347786,1798564546061347786,9223372036854775807,0,0,0,'','','attributes-upserted','01a2c2cd-060d-77d5-a7eb-36627672ca4e',X'','{"Int":{"Int01":9},"Keyword":{"Keyword01":"c2"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-062c-7ab7-8804-19d82481f46a',2097261,'updates','Order','updates',1,1798564546092106072,1798564546092106072,9223372036854775807,0,0,0,'','','updates','01a2c2cd-062c-7ab7-8804-19d82481f46a',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0670-781f-b3b7-0aab11efd8d2',2097267,'paused','Order','paused',8,1798564546160269928,1798564546160269928,9223372036854775807,0,0,0,'','','paused','01a2c2cd-0670-781f-b3b7-0aab11efd8d2',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["Workflow:paused","Reason:audit"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0691-72dc-95a7-b3d1ff25ff6e',2097281,'activity-paused','Order','activity-paused',1,1798564546193596730,1798564546193596730,9223372036854775807,0,0,0,'','','activity-paused','01a2c2cd-0691-72dc-95a7-b3d1ff25ff6e',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Charge"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-06d0-7424-9fc1-07d46de9e521',2097273,'activity-held','Order','activity-held',1,1798564546256457963,1798564546256457963,9223372036854775807,0,0,0,'','','activity-held','01a2c2cd-06d0-7424-9fc1-07d46de9e521',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Refund"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-080e-7e84-89e4-ea5225caa388',2097366,'nexus-remote-handler','Order','nexus-remote-handler',2,1798564546574185164,1798564546574185164,1798564555234129234,5,743,4,'','','nexus-remote-handler','01a2c2cd-080e-7e84-89e4-ea5225caa388',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0840-7573-8240-92afcf6df77f',2097287,'time-skipping','Order','time-skipping',1,1798564546624016645,1798564546624016645,9223372036854775807,0,0,0,'','','time-skipping','01a2c2cd-0840-7573-8240-92afcf6df77f',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0887-7895-a8e8-d1e4ae90ea25',2097296,'temporal-sys-activity:standalone-waiting','Charge','standalone-waiting',1,1798564546695930472,1798564546695930472,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-waiting','01a2c2cd-0887-7895-a8e8-d1e4ae90ea25',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0895-7603-a91b-bbaaf7beb7bf',2097293,'temporal-sys-activity:standalone-running','Charge','standalone-running',1,1798564546709054913,1798564546709054913,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-running','01a2c2cd-0895-7603-a91b-bbaaf7beb7bf',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-08cc-7f1e-afb2-579d2b4a6b4a',2097304,'temporal-sys-activity:standalone-completed','Charge','standalone-completed',2,1798564546764795754,1798564546764795754,1798564546808384439,6,844,3,'','','temporal-sys-activity:standalone-completed','01a2c2cd-08cc-7f1e-afb2-579d2b4a6b4a',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0af3-72fd-b410-0ebd5b5faa4c',2097313,'versioned-pinned','Order','versioned',1,1798564547315012313,1798564547315012313,9223372036854775807,0,0,0,'','','versioned-pinned','01a2c2cd-0af3-72fd-b410-0ebd5b5faa4c',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:a"],"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0b0c-7b73-b4a4-194f84c5cfa6',2097303,'versioned-auto-upgrade','Order','versioned',1,1798564547340971269,1798564547340971269,9223372036854775807,0,0,0,'','','versioned-auto-upgrade','01a2c2cd-0b0c-7b73-b4a4-194f84c5cfa6',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"AutoUpgrade"},"KeywordList":{"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0bf7-719d-b410-2cb12f77aeff',2097309,'versioned-override','Order','versioned',1,1798564547575205079,1798564547575205079,9223372036854775807,0,0,0,'','','versioned-override','01a2c2cd-0bf7-719d-b410-2cb12f77aeff',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:b","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:b"],"TemporalUsedWorkerDeploymentVersions":["shop:b"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2833-7baf-986e-387f604dc9b4',2097325,'temporal-sys-nexus-operation:operation-completed','pay','operation-completed',2,1798564554803892273,1798564554803892273,1798564554818199391,5,906,2,'','','temporal-sys-nexus-operation:operation-completed','01a2c2cd-2833-7baf-986e-387f604dc9b4',X'','{"Keyword":{"BatcherNamespace":"payments","TemporalNamespaceDivision":"TemporalNexusOperation"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2860-7ab1-8a75-0ba9f43f078e',2097323,'temporal-sys-nexus-operation:operation-started','pay','operation-started',1,1798564554848340770,1798564554848340770,9223372036854775807,0,0,0,'','','temporal-sys-nexus-operation:operation-started','01a2c2cd-2860-7ab1-8a75-0ba9f43f078e',X'','{"Keyword":{"BatcherNamespace":"payments","TemporalNamespaceDivision":"TemporalNexusOperation"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-286f-72f0-a072-a6537da85097',2097327,'operation-started','Order','operation-started',1,1798564554863656960,1798564554863656960,9223372036854775807,0,0,0,'','','operation-started','01a2c2cd-286f-72f0-a072-a6537da85097',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2893-758a-91fc-8ea8d5004651',2097331,'temporal-sys-nexus-operation:operation-retrying','pay','operation-retrying',1,1798564554899532080,1798564554899532080,9223372036854775807,0,0,0,'','','temporal-sys-nexus-operation:operation-retrying','01a2c2cd-2893-758a-91fc-8ea8d5004651',X'','{"Keyword":{"BatcherNamespace":"payments","TemporalNamespaceDivision":"TemporalNexusOperation"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-28b8-73ae-a708-2de1a684feec',2097342,'nexus-started','Order','nexus-started',1,1798564554936646845,1798564554936646845,9223372036854775807,0,0,0,'','','nexus-started','01a2c2cd-28b8-73ae-a708-2de1a684feec',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-28db-7f52-89e4-0898afcc8389',2097345,'nexus-started-handler','Order','nexus-started-handler',1,1798564554971374795,1798564554971374795,9223372036854775807,0,0,0,'','','nexus-started-handler','01a2c2cd-28db-7f52-89e4-0898afcc8389',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2915-70fc-b0b0-880d4339a92c',2097357,'nexus-timeout','Order','nexus-timeout',1,1798564555029677580,1798564555029677580,9223372036854775807,0,0,0,'','','nexus-timeout','01a2c2cd-2915-70fc-b0b0-880d4339a92c',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-294f-71ad-a697-cd2bab74f007',2097333,'nexus-canceling','Order','nexus-canceling',1,1798564555087764411,1798564555087764411,9223372036854775807,0,0,0,'','','nexus-canceling','01a2c2cd-294f-71ad-a697-cd2bab74f007',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2968-7221-83f8-4b4d45069dbf',2097361,'nexus-canceling-handler','Order','nexus-canceling-handler',1,1798564555112619497,1798564555112619497,9223372036854775807,0,0,0,'','','nexus-canceling-handler','01a2c2cd-2968-7221-83f8-4b4d45069dbf',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-29aa-787c-9a34-0293ccaa9bc8',2097346,'nexus-retrying','Order','nexus-retrying',1,1798564555178286863,1798564555178286863,9223372036854775807,0,0,0,'','','nexus-retrying','01a2c2cd-29aa-787c-9a34-0293ccaa9bc8',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-29ea-79a2-992f-ff0741b49ff0',2097355,'timer-due','Order','timer-due',1,1798564555242930859,1798564555242930859,9223372036854775807,0,0,0,'','','timer-due','01a2c2cd-29ea-79a2-992f-ff0741b49ff0',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-29fc-773f-adf4-985638fd7431',2097358,'delayed','Order','delayed',1,1798564555260302543,1798564595260302543,9223372036854775807,0,0,0,'','','delayed','01a2c2cd-29fc-773f-adf4-985638fd7431',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2a01-7638-b34c-ef949c4384ee',2097372,'run-timeout','Order','run-timeout',1,1798564555265188404,1798564555265188404,9223372036854775807,0,0,0,'','','run-timeout','01a2c2cd-2a01-7638-b34c-ef949c4384ee',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2a07-7551-8cba-c5c6834aaa80',2097367,'execution-timeout','Order','execution-timeout',6,1798564555271550244,1798564555271550244,1798564555286929351,5,468,3,'','','execution-timeout','01a2c2cd-2a07-7551-8cba-c5c6834aaa80',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2a1d-7a58-90f5-ff66cbcd9809',2097380,'workflow-retry','Order','workflow-retry',3,1798564555293006888,1798564555293006888,1798564555310052260,5,434,3,'','','workflow-retry','01a2c2cd-2a1d-7a58-90f5-ff66cbcd9809',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2a33-7839-8461-9bd10c91bd4d',2097376,'cron','Order','cron',1,1798564555315790921,1798564595315790921,9223372036854775807,0,0,0,'','','cron','01a2c2cd-2a33-7839-8461-9bd10c91bd4d',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2a38-7fe0-acbd-a78dd9eddd04',2097384,'sticky','Order','sticky',1,1798564555320794874,1798564555320794874,9223372036854775807,0,0,0,'','','sticky','01a2c2cd-2a38-7fe0-acbd-a78dd9eddd04',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2a58-780e-8ffd-769c9e7eaa90',2097389,'signals-buffered','Order','signals-buffered',1,1798564555352411088,1798564555352411088,9223372036854775807,0,0,0,'','','signals-buffered','01a2c2cd-2a58-780e-8ffd-769c9e7eaa90',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2a77-7098-85a2-c96876362dab',2097392,'activity-retrying','Order','activity-retrying',1,1798564555383189141,1798564555383189141,9223372036854775807,0,0,0,'','','activity-retrying','01a2c2cd-2a77-7098-85a2-c96876362dab',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2ab1-7e1e-a6fe-538ff5a7f73e',2097399,'activity-heartbeat-timeout','Order','activity-heartbeat-timeout',1,1798564555441287684,1798564555441287684,9223372036854775807,0,0,0,'','','activity-heartbeat-timeout','01a2c2cd-2ab1-7e1e-a6fe-538ff5a7f73e',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2ad1-7d94-be39-2f89d2bf057b',2097405,'activity-startToClose-timeout','Order','activity-startToClose-timeout',1,1798564555473651680,1798564555473651680,9223372036854775807,0,0,0,'','','activity-startToClose-timeout','01a2c2cd-2ad1-7d94-be39-2f89d2bf057b',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2af0-7d08-a61b-77508ad85127',2097414,'activity-scheduleToStart-timeout','Order','activity-scheduleToStart-timeout',1,1798564555504393035,1798564555504393035,9223372036854775807,0,0,0,'','','activity-scheduleToStart-timeout','01a2c2cd-2af0-7d08-a61b-77508ad85127',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2b03-7faa-802f-6670975eb7ae',2097409,'activity-scheduleToClose-timeout','Order','activity-scheduleToClose-timeout',1,1798564555523360571,1798564555523360571,9223372036854775807,0,0,0,'','','activity-scheduleToClose-timeout','01a2c2cd-2b03-7faa-802f-6670975eb7ae',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2b2d-7665-963f-e8fb1fc1df09',2097418,'temporal-sys-scheduler:schedule-due','temporal-sys-scheduler-workflow','temporal-sys-per-ns-tq',1,1798564555565249639,1798564555565249639,9223372036854775807,0,0,0,'','','temporal-sys-scheduler:schedule-due','01a2c2cd-2b2d-7665-963f-e8fb1fc1df09',X'0A93010A0C5363686564756C65496E666F1282010A1B0A08656E636F64696E67120F62696E6172792F70726F746F6275660A380A0B6D65737361676554797065122974656D706F72616C2E6170692E7363686564756C652E76312E5363686564756C654C697374496E666F12290A1612040A020801220608F3D5CFD9062A0608F3D5CFD90612070A054F72646572320608F3D5CFD906','{"Bool":{"TemporalSchedulePaused":false},"Datetime":{"ScheduleNextActionTime":1798564595000000000},"Int":{"ScheduleBufferedStartsCount":0,"ScheduleRunningWorkflowCount":0},"Keyword":{"TemporalNamespaceDivision":"TemporalScheduler"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2b36-7b45-8ce9-0d6a692f6db7',2097431,'temporal-sys-scheduler:schedule-paused','temporal-sys-scheduler-workflow','temporal-sys-per-ns-tq',1,1798564555574111266,1798564555574111266,9223372036854775807,0,0,0,'','','temporal-sys-scheduler:schedule-paused','01a2c2cd-2b36-7b45-8ce9-0d6a692f6db7',X'0A84020A0C5363686564756C65496E666F12F3010A1B0A08656E636F64696E67120F62696E6172792F70726F746F6275660A380A0B6D65737361676554797065122974656D706F72616C2E6170692E7363686564756C652E76312E5363686564756C654C697374496E666F1299010A1612040A020801220608F3D5CFD9062A0608F3D5CFD90612070A054F7264657220012A6C0A0C08CBD5CFD90610C9B6F49402120C08CBD5CFD906108F8EFD98025A4C0A247363686564756C652D7061757365642D323032362D31322D32395431373A31353A35355A122430316132633263642D326234322D376632332D616434362D3736616464323539653539316001320608F3D5CFD906','{"Bool":{"TemporalSchedulePaused":true},"Datetime":{"ScheduleNextActionTime":1798564595000000000},"Int":{"ScheduleBufferedStartsCount":1,"ScheduleRunningWorkflowCount":1},"Keyword":{"TemporalNamespaceDivision":"TemporalScheduler"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2b42-7f23-ad46-76add259e591',2097426,'schedule-paused-2026-12-29T17:15:55Z','Order','schedule-paused',1,1798564555586103012,1798564555586103012,9223372036854775807,0,0,0,'','','schedule-paused-2026-12-29T17:15:55Z','01a2c2cd-2b42-7f23-ad46-76add259e591',X'','{"Datetime":{"TemporalScheduledStartTime":1798564555000000000},"Keyword":{"TemporalScheduledById":"schedule-paused"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2b51-756c-a239-4a4566776ca9',2097439,'batch-target-0','Order','batch-target-0',1,1798564555601641609,1798564555601641609,9223372036854775807,0,0,0,'','','batch-target-0','01a2c2cd-2b51-756c-a239-4a4566776ca9',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2b65-7986-84fa-7e17f088b514',2097446,'batch-target-1','Order','batch-target-1',1,1798564555621067505,1798564555621067505,9223372036854775807,0,0,0,'','','batch-target-1','01a2c2cd-2b65-7986-84fa-7e17f088b514',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2b81-7101-abda-c5919551de79',2097420,'batch-target-2','Order','batch-target-2',1,1798564555649337144,1798564555649337144,9223372036854775807,0,0,0,'','','batch-target-2','01a2c2cd-2b81-7101-abda-c5919551de79',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2b9c-7db5-9dca-c8d4aff5ceee',2097448,'batch','temporal-sys-batch-workflow-protobuf','temporal-sys-per-ns-tq',1,1798564555676284754,1798564555676284754,9223372036854775807,0,0,0,'','','batch','01a2c2cd-2b9c-7db5-9dca-c8d4aff5ceee',X'0A3C0A1662617463685F6F7065726174696F6E5F726561736F6E12220A160A08656E636F64696E67120A6A736F6E2F706C61696E120822726563616C6C220A3A0A1462617463685F6F7065726174696F6E5F7479706512220A160A08656E636F64696E67120A6A736F6E2F706C61696E1208227369676E616C22','{"Keyword":{"BatcherUser":"","TemporalNamespaceDivision":"TemporalBatcher"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-2ba7-7c6b-9853-e092eb066d64',2097462,'','','',0,1798564555808977080,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-3c67-74d7-b54e-710d027e7b08',2097465,'blocked-signaled','Order','blocked-signaled',1,1798564559975157098,1798564559975157098,9223372036854775807,0,0,0,'','','blocked-signaled','01a2c2cd-3c67-74d7-b54e-710d027e7b08',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-3c6d-7cb1-916e-57e83f08241d',2097422,'blocked-canceled','Order','blocked-canceled',1,1798564559981297563,1798564559981297563,9223372036854775807,0,0,0,'','','blocked-canceled','01a2c2cd-3c6d-7cb1-916e-57e83f08241d',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-3c75-7c86-8537-c6426e5c3c46',2097425,'external-calls','Order','external-calls',1,1798564559989133706,1798564559989133706,9223372036854775807,0,0,0,'','','external-calls','01a2c2cd-3c75-7c86-8537-c6426e5c3c46',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','ba733c12-5efd-4d79-a272-d17fec3bd5c5',2097371,'execution-timeout','Order','execution-timeout',1,1798564555286929351,1798564556271550244,9223372036854775807,0,0,0,'','','execution-timeout','ba733c12-5efd-4d79-a272-d17fec3bd5c5',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','d162563b-3e8f-4c90-933a-7a28641c6d66',2097220,'continued','Order','continued',1,1798564545521258437,1798564546499776436,9223372036854775807,0,0,0,'','','continued','d162563b-3e8f-4c90-933a-7a28641c6d66',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','ec55b3d0-1757-4fce-99ee-40ba854b0178',2097384,'workflow-retry','Order','workflow-retry',1,1798564555310052260,1798564595310052260,9223372036854775807,0,0,0,'','','workflow-retry','ec55b3d0-1757-4fce-99ee-40ba854b0178',X'',NULL);
INSERT INTO "visibility" VALUES('ed7bd646-f273-4287-b908-8ab897c7faf5','01a2c2cd-16f2-7f36-87d9-6e7d8acaabac',2097316,'held','Order','held',2,1798564550386219132,1798564550386219132,1798564550406654471,5,326,3,'','','held','01a2c2cd-16f2-7f36-87d9-6e7d8acaabac',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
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
