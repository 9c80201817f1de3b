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
INSERT INTO "visibility" VALUES('564d96a3-2fc9-40d0-84cb-cb270a55af66','01a2c2ca-ced3-7e02-a57b-15bc0bc9b110',2097157,'standby','Order','standby',1,1798564400851392589,1798564400851392589,9223372036854775807,0,0,0,'','','standby','01a2c2ca-ced3-7e02-a57b-15bc0bc9b110',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('564d96a3-2fc9-40d0-84cb-cb270a55af66','01a2c2ca-cfb6-7043-aef3-157be975c26b',2097165,'parked','Order','parked',1,1798564401078393295,1798564401078393295,9223372036854775807,0,0,0,'','','parked','01a2c2ca-cfb6-7043-aef3-157be975c26b',X'',NULL);
INSERT INTO "visibility" VALUES('564d96a3-2fc9-40d0-84cb-cb270a55af66','01a2c2cd-07e6-77cf-9cbb-40c8082bbeb2',2097236,'nexus-remote','Order','nexus-remote',1,1798564546534164751,1798564546534164751,9223372036854775807,0,0,0,'','','nexus-remote','01a2c2cd-07e6-77cf-9cbb-40c8082bbeb2',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2ca-a2a8-7081-9ff4-913244921649',1048579,'diverged','Order','diverged',1,1798564389544123895,1798564389544123895,9223372036854775807,0,0,0,'','','diverged','01a2c2ca-a2a8-7081-9ff4-913244921649',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2ca-a39c-7981-880e-bd37af89d4fb',2097161,'started-twice','Order','started-twice',5,1798564389788731737,1798564389788731737,1798564392127154960,3,359,2,'','','started-twice','01a2c2ca-a39c-7981-880e-bd37af89d4fb',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2ca-abe7-745b-84af-a93e84fe7434',2097154,'started-twice','Order','started-twice',1,1798564391911737774,1798564391911737774,9223372036854775807,0,0,0,'','','started-twice','01a2c2ca-abe7-745b-84af-a93e84fe7434',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-017d-77a9-9c9f-9d0ea60ecb60',2097167,'attributes-typed','Order','attributes-typed',1,1798564544893455143,1798564544893455143,9223372036854775807,0,0,0,'','','attributes-typed','01a2c2cd-017d-77a9-9c9f-9d0ea60ecb60',X'','{"Bool":{"Bool01":true},"Datetime":{"Datetime01":1577934245000000000},"Double":{"Double01":4609434218613702656},"Int":{"Int01":-5},"Keyword":{"Keyword01":"c9"},"KeywordList":{"KeywordList01":["red","large"]},"Text":{"Text01":"Leave at the door"},"Words":{"Text01":["at","door","leave","the"],"Text01_phrase":" leave at the door "}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0279-72b4-8fac-43fe46328115',2097171,'completed','Order','completed',2,1798564545145508857,1798564545145508857,1798564545209550834,13,1130,6,'','','completed','01a2c2cd-0279-72b4-8fac-43fe46328115',X'0A280A046E6F746512200A160A08656E636F64696E67120A6A736F6E2F706C61696E12062267696674220A260A0470616964121E0A160A08656E636F64696E67120A6A736F6E2F706C61696E120474727565','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-02c9-7e56-a638-0d33997bcb4e',2097177,'failed','Order','failed',3,1798564545225845439,1798564545225845439,1798564545260658678,5,341,3,'','','failed','01a2c2cd-02c9-7e56-a638-0d33997bcb4e',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-02fd-72e3-81df-69ee2f8196a4',2097183,'canceled','Order','canceled',4,1798564545277727454,1798564545277727454,1798564545310933139,6,368,4,'','','canceled','01a2c2cd-02fd-72e3-81df-69ee2f8196a4',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-032a-72dc-bd75-08a1a3d39e39',2097188,'terminated','Order','terminated',5,1798564545322079901,1798564545322079901,1798564545326771298,3,257,2,'','','terminated','01a2c2cd-032a-72dc-bd75-08a1a3d39e39',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-033c-7797-aacd-002943f94c2d',2097231,'timed-out','Order','timed-out',7,1798564545340004612,1798564545340004612,1798564546341665018,3,234,2,'','','timed-out','01a2c2cd-033c-7797-aacd-002943f94c2d',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0363-7c21-9ec4-a02c984df5ff',2097168,'task-waiting','Order','task-waiting',1,1798564545379506734,1798564545379506734,9223372036854775807,0,0,0,'','','task-waiting','01a2c2cd-0363-7c21-9ec4-a02c984df5ff',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0376-7e66-940b-511e0e859f41',2097170,'task-failed','Order','task-failed',1,1798564545398127540,1798564545398127540,9223372036854775807,0,0,0,'','','task-failed','01a2c2cd-0376-7e66-940b-511e0e859f41',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-038c-7e8a-a4d5-f297b4071be8',2097177,'timer-pending','Order','timer-pending',1,1798564545420321457,1798564545420321457,9223372036854775807,0,0,0,'','','timer-pending','01a2c2cd-038c-7e8a-a4d5-f297b4071be8',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-03aa-78ba-a550-d48150ab80af',2097182,'cancel-requested','Order','cancel-requested',1,1798564545450576289,1798564545450576289,9223372036854775807,0,0,0,'','','cancel-requested','01a2c2cd-03aa-78ba-a550-d48150ab80af',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-03db-7ec8-a324-1078b8e07c19',2097196,'continued','Order','continued',6,1798564545499776436,1798564545499776436,1798564545521258437,5,408,3,'','','continued','01a2c2cd-03db-7ec8-a324-1078b8e07c19',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0406-7903-bee7-65c79ef5031f',2097190,'reset','Order','reset',5,1798564545542287530,1798564545542287530,1798564545594425946,7,514,5,'','','reset','01a2c2cd-0406-7903-bee7-65c79ef5031f',X'','{"KeywordList":{"BuildIds":["unversioned","unversioned:build-1"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-043a-74c3-a243-48f707dc2f98',2097195,'reset','Order','reset',1,1798564545594436175,1798564545594436175,9223372036854775807,0,0,0,'','','reset','01a2c2cd-043a-74c3-a243-48f707dc2f98',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0445-72df-a36c-8658b067ecb5',2097198,'parent','Order','parent',1,1798564545605562869,1798564545605562869,9223372036854775807,0,0,0,'','','parent','01a2c2cd-0445-72df-a36c-8658b067ecb5',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-045b-79bc-977d-88bc3f67df8a',2097201,'child','Order','child',1,1798564545627435553,1798564545627435553,9223372036854775807,0,0,0,'parent','01a2c2cd-0445-72df-a36c-8658b067ecb5','parent','01a2c2cd-0445-72df-a36c-8658b067ecb5',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-045c-7f45-808f-ba3084f554ce',2097201,'orphan','Order','orphan',1,1798564545628055145,1798564545628055145,9223372036854775807,0,0,0,'parent','01a2c2cd-0445-72df-a36c-8658b067ecb5','parent','01a2c2cd-0445-72df-a36c-8658b067ecb5',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0542-7212-998e-bc94bdd35203',2097208,'activity-waiting','Order','activity-waiting',1,1798564545858351952,1798564545858351952,9223372036854775807,0,0,0,'','','activity-waiting','01a2c2cd-0542-7212-998e-bc94bdd35203',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0572-766e-bdbb-9d0e2bc4694d',2097207,'activity-running','Order','activity-running',1,1798564545906467285,1798564545906467285,9223372036854775807,0,0,0,'','','activity-running','01a2c2cd-0572-766e-bdbb-9d0e2bc4694d',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-05a4-7e00-85c6-f1d9a5ce68e7',2097213,'activity-canceling','Order','activity-canceling',1,1798564545956383354,1798564545956383354,9223372036854775807,0,0,0,'','','activity-canceling','01a2c2cd-05a4-7e00-85c6-f1d9a5ce68e7',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-05e6-7081-9406-5a1cc87c19a6',2097212,'attributes-closed','Order','attributes-closed',2,1798564546022947601,1798564546022947601,1798564546044513850,5,542,3,'','','attributes-closed','01a2c2cd-05e6-7081-9406-5a1cc87c19a6',X'','{"Int":{"Int01":7},"Keyword":{"Keyword01":"c1"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0603-7278-b7be-386b6c6802f5',2097218,'attributes-open','Order','attributes-open',1,1798564546051978307,1798564546051978307,9223372036854775807,0,0,0,'','','attributes-open','01a2c2cd-0603-7278-b7be-386b6c6802f5',X'','{"Int":{"Int01":0},"Keyword":{"Keyword01":"c1"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-060d-77d5-a7eb-36627672ca4e',2097218,'attributes-upserted','Order','attributes-upserted',1,1798564546061347786,1798564546061347786,9223372036854775807,0,0,0,'','','attributes-upserted','01a2c2cd-060d-77d5-a7eb-36627672ca4e',X'','{"Int":{"Int01":9},"Keyword":{"Keyword01":"c2"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-062c-7ab7-8804-19d82481f46a',2097223,'updates','Order','updates',1,1798564546092106072,1798564546092106072,9223372036854775807,0,0,0,'','','updates','01a2c2cd-062c-7ab7-8804-19d82481f46a',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0670-781f-b3b7-0aab11efd8d2',2097223,'paused','Order','paused',8,1798564546160269928,1798564546160269928,9223372036854775807,0,0,0,'','','paused','01a2c2cd-0670-781f-b3b7-0aab11efd8d2',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["Workflow:paused","Reason:audit"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0691-72dc-95a7-b3d1ff25ff6e',2097230,'activity-paused','Order','activity-paused',1,1798564546193596730,1798564546193596730,9223372036854775807,0,0,0,'','','activity-paused','01a2c2cd-0691-72dc-95a7-b3d1ff25ff6e',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Charge"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-06d0-7424-9fc1-07d46de9e521',2097229,'activity-held','Order','activity-held',1,1798564546256457963,1798564546256457963,9223372036854775807,0,0,0,'','','activity-held','01a2c2cd-06d0-7424-9fc1-07d46de9e521',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Refund"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-080e-7e84-89e4-ea5225caa388',2097241,'nexus-remote-handler','Order','nexus-remote-handler',1,1798564546574185164,1798564546574185164,9223372036854775807,0,0,0,'','','nexus-remote-handler','01a2c2cd-080e-7e84-89e4-ea5225caa388',X'',NULL);
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0840-7573-8240-92afcf6df77f',2097238,'time-skipping','Order','time-skipping',1,1798564546624016645,1798564546624016645,9223372036854775807,0,0,0,'','','time-skipping','01a2c2cd-0840-7573-8240-92afcf6df77f',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0887-7895-a8e8-d1e4ae90ea25',2097244,'temporal-sys-activity:standalone-waiting','Charge','standalone-waiting',1,1798564546695930472,1798564546695930472,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-waiting','01a2c2cd-0887-7895-a8e8-d1e4ae90ea25',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0895-7603-a91b-bbaaf7beb7bf',2097245,'temporal-sys-activity:standalone-running','Charge','standalone-running',1,1798564546709054913,1798564546709054913,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-running','01a2c2cd-0895-7603-a91b-bbaaf7beb7bf',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-08cc-7f1e-afb2-579d2b4a6b4a',2097252,'temporal-sys-activity:standalone-completed','Charge','standalone-completed',2,1798564546764795754,1798564546764795754,1798564546808384439,6,844,2,'','','temporal-sys-activity:standalone-completed','01a2c2cd-08cc-7f1e-afb2-579d2b4a6b4a',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0af3-72fd-b410-0ebd5b5faa4c',2097257,'versioned-pinned','Order','versioned',1,1798564547315012313,1798564547315012313,9223372036854775807,0,0,0,'','','versioned-pinned','01a2c2cd-0af3-72fd-b410-0ebd5b5faa4c',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:a"],"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0b0c-7b73-b4a4-194f84c5cfa6',2097249,'versioned-auto-upgrade','Order','versioned',1,1798564547340971269,1798564547340971269,9223372036854775807,0,0,0,'','','versioned-auto-upgrade','01a2c2cd-0b0c-7b73-b4a4-194f84c5cfa6',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"AutoUpgrade"},"KeywordList":{"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','01a2c2cd-0bf7-719d-b410-2cb12f77aeff',2097253,'versioned-override','Order','versioned',1,1798564547575205079,1798564547575205079,9223372036854775807,0,0,0,'','','versioned-override','01a2c2cd-0bf7-719d-b410-2cb12f77aeff',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:b","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:b"],"TemporalUsedWorkerDeploymentVersions":["shop:b"]}}');
INSERT INTO "visibility" VALUES('c99aebca-ad8d-4864-ac8e-a850decc4e0e','d162563b-3e8f-4c90-933a-7a28641c6d66',2097199,'continued','Order','continued',1,1798564545521258437,1798564546499776436,9223372036854775807,0,0,0,'','','continued','d162563b-3e8f-4c90-933a-7a28641c6d66',X'',NULL);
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
