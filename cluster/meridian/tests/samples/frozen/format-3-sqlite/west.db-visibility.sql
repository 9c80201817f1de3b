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
INSERT INTO "visibility" VALUES('3d71eab9-2b05-48d1-ace4-e22a021ea517','01a2bc1b-78ee-7c10-8090-c56bbbcd4247',2097161,'standby','Order','standby',1,1798452246766704398,1798452246766704398,9223372036854775807,0,0,0,'','','standby','01a2bc1b-78ee-7c10-8090-c56bbbcd4247',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('3d71eab9-2b05-48d1-ace4-e22a021ea517','01a2bc1b-ace1-75a5-8aaa-ed6971515878',2097251,'nexus-remote','Order','nexus-remote',1,1798452260065554992,1798452260065554992,9223372036854775807,0,0,0,'','','nexus-remote','01a2bc1b-ace1-75a5-8aaa-ed6971515878',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('76472bf4-6724-4ea9-bf23-41d93c05399a','01a2bc1b-6414-7342-b423-19ef143eb05b',2097154,'dead-letter','Order','dead-letter',1,1798452241428716226,1798452241428716226,9223372036854775807,0,0,0,'','','dead-letter','01a2bc1b-6414-7342-b423-19ef143eb05b',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-4a46-7ac8-8a9a-47fe48704523',2097152,'diverged','Order','diverged',1,1798452234822655614,1798452234822655614,9223372036854775807,0,0,0,'','','diverged','01a2bc1b-4a46-7ac8-8a9a-47fe48704523',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-4b92-7beb-9c4b-933a3e458c25',2097155,'started-twice','Order','started-twice',5,1798452235154443750,1798452235154443750,1798452237802142105,3,358,2,'','','started-twice','01a2bc1b-4b92-7beb-9c4b-933a3e458c25',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-512b-738c-afd1-c1672159ae60',2097152,'started-twice','Order','started-twice',1,1798452236587427139,1798452236587427139,9223372036854775807,0,0,0,'','','started-twice','01a2bc1b-512b-738c-afd1-c1672159ae60',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-89db-7e66-a359-61f61e3ff124',2097157,'attributes-typed','Order','attributes-typed',1,1798452251099084397,1798452251099084397,9223372036854775807,0,0,0,'','','attributes-typed','01a2bc1b-89db-7e66-a359-61f61e3ff124',X'','{"Bool":{"Bool01":true},"Datetime":{"Datetime01":1577934245000000000},"Double":{"Double01":4609434218613702656},"Int":{"Int01":-5},"Keyword":{"Keyword01":"c9"},"KeywordList":{"KeywordList01":["red","large"]},"Text":{"Text01":"Leave at the door"},"Words":{"Text01":["at","door","leave","the"],"Text01_phrase":" leave at the door "}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-8c29-7e57-a973-f0c404e124fb',2097177,'completed','Order','completed',2,1798452251689931486,1798452251689931486,1798452252127710154,13,1136,7,'','','completed','01a2bc1b-8c29-7e57-a973-f0c404e124fb',X'0A280A046E6F746512200A160A08656E636F64696E67120A6A736F6E2F706C61696E12062267696674220A260A0470616964121E0A160A08656E636F64696E67120A6A736F6E2F706C61696E120474727565','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-8e2c-7aa7-972d-36b3684c013d',2097186,'failed','Order','failed',3,1798452252204322897,1798452252204322897,1798452252369928726,5,344,3,'','','failed','01a2bc1b-8e2c-7aa7-972d-36b3684c013d',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-8f3d-7002-97ca-e39087313b6c',2097166,'canceled','Order','canceled',4,1798452252477094777,1798452252477094777,1798452252848359506,6,368,4,'','','canceled','01a2bc1b-8f3d-7002-97ca-e39087313b6c',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-90ff-74ca-accb-07e2ca5c7288',2097194,'terminated','Order','terminated',5,1798452252927684495,1798452252927684495,1798452252996824360,3,257,2,'','','terminated','01a2bc1b-90ff-74ca-accb-07e2ca5c7288',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-91bb-7b6a-b9cf-309c9b1c913c',2097205,'timed-out','Order','timed-out',7,1798452253115648413,1798452253115648413,1798452254126753195,3,231,2,'','','timed-out','01a2bc1b-91bb-7b6a-b9cf-309c9b1c913c',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-92b3-7676-87f6-9705cdbe90d0',2097181,'','','',0,1798452254341840002,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-946a-7684-9b14-a084383a532c',2097182,'task-waiting','Order','task-waiting',1,1798452253802285591,1798452253802285591,9223372036854775807,0,0,0,'','','task-waiting','01a2bc1b-946a-7684-9b14-a084383a532c',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-9586-708e-aa77-b240355022a9',2097201,'task-failed','Order','task-failed',1,1798452254086681329,1798452254086681329,9223372036854775807,0,0,0,'','','task-failed','01a2bc1b-9586-708e-aa77-b240355022a9',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-969e-79f5-acbc-d2aa81f6cc18',2097191,'timer-pending','Order','timer-pending',1,1798452254366570401,1798452254366570401,9223372036854775807,0,0,0,'','','timer-pending','01a2bc1b-969e-79f5-acbc-d2aa81f6cc18',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-97c2-77a1-abe8-c68a7ef355fe',2097199,'cancel-requested','Order','cancel-requested',1,1798452254658276132,1798452254658276132,9223372036854775807,0,0,0,'','','cancel-requested','01a2bc1b-97c2-77a1-abe8-c68a7ef355fe',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-98f6-750e-bef1-78b67fc7ceeb',2097217,'continued','Order','continued',6,1798452254966475165,1798452254966475165,1798452255135138997,5,405,3,'','','continued','01a2bc1b-98f6-750e-bef1-78b67fc7ceeb',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-9a0a-7a41-ae56-5d115342babf',2097234,'reset','Order','reset',5,1798452255242598238,1798452255242598238,1798452255600586896,7,512,6,'','','reset','01a2bc1b-9a0a-7a41-ae56-5d115342babf',X'','{"KeywordList":{"BuildIds":["unversioned","unversioned:build-1"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-9b70-7145-b4ab-afdfbe764cc6',2097237,'reset','Order','reset',1,1798452255600599660,1798452255600599660,9223372036854775807,0,0,0,'','','reset','01a2bc1b-9b70-7145-b4ab-afdfbe764cc6',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-9bfa-7619-bc0f-201aac206560',2097208,'parent','Order','parent',1,1798452255738242979,1798452255738242979,9223372036854775807,0,0,0,'','','parent','01a2bc1b-9bfa-7619-bc0f-201aac206560',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-9d39-7f04-a8bc-18c529152ae6',2097242,'child','Order','child',1,1798452256057330703,1798452256057330703,9223372036854775807,0,0,0,'parent','01a2bc1b-9bfa-7619-bc0f-201aac206560','parent','01a2bc1b-9bfa-7619-bc0f-201aac206560',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-9d42-77fe-be90-8a22bddd64f4',2097212,'orphan','Order','orphan',1,1798452256066180117,1798452256066180117,9223372036854775807,0,0,0,'parent','01a2bc1b-9bfa-7619-bc0f-201aac206560','parent','01a2bc1b-9bfa-7619-bc0f-201aac206560',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-9f05-702c-be88-c611b2cf6b5e',2097225,'activity-waiting','Order','activity-waiting',1,1798452256517569862,1798452256517569862,9223372036854775807,0,0,0,'','','activity-waiting','01a2bc1b-9f05-702c-be88-c611b2cf6b5e',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-a07a-7fb8-968c-493769c6308f',2097252,'activity-running','Order','activity-running',1,1798452256890897602,1798452256890897602,9223372036854775807,0,0,0,'','','activity-running','01a2bc1b-a07a-7fb8-968c-493769c6308f',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-a1d8-7f67-b8bf-756f956161ee',2097263,'activity-canceling','Order','activity-canceling',1,1798452257240770730,1798452257240770730,9223372036854775807,0,0,0,'','','activity-canceling','01a2bc1b-a1d8-7f67-b8bf-756f956161ee',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-a3ce-72f7-80f5-f268461b2875',2097277,'attributes-closed','Order','attributes-closed',2,1798452257742386367,1798452257742386367,1798452257872709985,5,547,3,'','','attributes-closed','01a2bc1b-a3ce-72f7-80f5-f268461b2875',X'','{"Int":{"Int01":7},"Keyword":{"Keyword01":"c1"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-a496-7a44-9e9a-7ed61adbc5a9',2097228,'attributes-open','Order','attributes-open',1,1798452257942200106,1798452257942200106,9223372036854775807,0,0,0,'','','attributes-open','01a2bc1b-a496-7a44-9e9a-7ed61adbc5a9',X'','{"Int":{"Int01":0},"Keyword":{"Keyword01":"c1"}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-a4e2-7d62-b3cd-d66d489e5539',2097236,'attributes-upserted','Order','attributes-upserted',1,1798452258018357025,1798452258018357025,9223372036854775807,0,0,0,'','','attributes-upserted','01a2bc1b-a4e2-7d62-b3cd-d66d489e5539',X'','{"Int":{"Int01":9},"Keyword":{"Keyword01":"c2"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-a5c6-799e-be01-293be9030449',2097286,'updates','Order','updates',1,1798452258246678474,1798452258246678474,9223372036854775807,0,0,0,'','','updates','01a2bc1b-a5c6-799e-be01-293be9030449',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-a79a-7cf4-a195-e81af284a241',2097245,'paused','Order','paused',8,1798452258714448990,1798452258714448990,9223372036854775807,0,0,0,'','','paused','01a2bc1b-a79a-7cf4-a195-e81af284a241',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["Workflow:paused","Reason:audit"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-a8fa-7eeb-b92a-ddc16fad25a6',2097301,'activity-paused','Order','activity-paused',1,1798452259066679981,1798452259066679981,9223372036854775807,0,0,0,'','','activity-paused','01a2bc1b-a8fa-7eeb-b92a-ddc16fad25a6',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Charge"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-aa83-708b-9c34-0cdca48e336b',2097311,'activity-held','Order','activity-held',1,1798452259459106379,1798452259459106379,9223372036854775807,0,0,0,'','','activity-held','01a2bc1b-aa83-708b-9c34-0cdca48e336b',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Refund"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-ae64-76bb-afbe-79e948d21b54',2097362,'nexus-remote-handler','Order','nexus-remote-handler',2,1798452260452088009,1798452260452088009,1798452268233211267,5,743,4,'','','nexus-remote-handler','01a2bc1b-ae64-76bb-afbe-79e948d21b54',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-b10f-7b9c-9536-22cc03bbfede',2097322,'time-skipping','Order','time-skipping',1,1798452261135048595,1798452261135048595,9223372036854775807,0,0,0,'','','time-skipping','01a2bc1b-b10f-7b9c-9536-22cc03bbfede',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-b2cf-747f-b15e-b55671402542',2097332,'temporal-sys-activity:standalone-waiting','Charge','standalone-waiting',1,1798452261583739288,1798452261583739288,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-waiting','01a2bc1b-b2cf-747f-b15e-b55671402542',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-b322-7ab7-95fb-468029bc34e5',2097335,'temporal-sys-activity:standalone-running','Charge','standalone-running',1,1798452261666623459,1798452261666623459,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-running','01a2bc1b-b322-7ab7-95fb-468029bc34e5',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-b3df-7d54-a29e-465aee3f1aa4',2097346,'temporal-sys-activity:standalone-completed','Charge','standalone-completed',2,1798452261855008155,1798452261855008155,1798452261999527023,6,844,3,'','','temporal-sys-activity:standalone-completed','01a2bc1b-b3df-7d54-a29e-465aee3f1aa4',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-c758-775c-81e5-1f597a1d33e0',2097260,'nexus-started','Order','nexus-started',1,1798452266840704642,1798452266840704642,9223372036854775807,0,0,0,'','','nexus-started','01a2bc1b-c758-775c-81e5-1f597a1d33e0',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-c7e9-7bb2-99d1-117e8bd8ba3b',2097263,'nexus-started-handler','Order','nexus-started-handler',1,1798452266985092746,1798452266985092746,9223372036854775807,0,0,0,'','','nexus-started-handler','01a2bc1b-c7e9-7bb2-99d1-117e8bd8ba3b',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-c90f-795f-a892-f6ae8c110418',2097275,'nexus-timeout','Order','nexus-timeout',1,1798452267279289610,1798452267279289610,9223372036854775807,0,0,0,'','','nexus-timeout','01a2bc1b-c90f-795f-a892-f6ae8c110418',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-ca31-7df4-a6f4-76ae1be8a218',2097284,'nexus-canceling','Order','nexus-canceling',1,1798452267569340874,1798452267569340874,9223372036854775807,0,0,0,'','','nexus-canceling','01a2bc1b-ca31-7df4-a6f4-76ae1be8a218',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-caf4-77c9-a265-ae6ee4999430',2097287,'nexus-canceling-handler','Order','nexus-canceling-handler',1,1798452267764339650,1798452267764339650,9223372036854775807,0,0,0,'','','nexus-canceling-handler','01a2bc1b-caf4-77c9-a265-ae6ee4999430',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-cbd8-733c-9223-edcdfc5f9489',2097355,'nexus-retrying','Order','nexus-retrying',1,1798452267992637584,1798452267992637584,9223372036854775807,0,0,0,'','','nexus-retrying','01a2bc1b-cbd8-733c-9223-edcdfc5f9489',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-cd01-7c60-84a0-fd1e3c66fbd3',2097300,'timer-due','Order','timer-due',1,1798452268289714509,1798452268289714509,9223372036854775807,0,0,0,'','','timer-due','01a2bc1b-cd01-7c60-84a0-fd1e3c66fbd3',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-cd76-79ab-a0a0-493497382032',2097303,'delayed','Order','delayed',1,1798452268406474298,1798452308406474298,9223372036854775807,0,0,0,'','','delayed','01a2bc1b-cd76-79ab-a0a0-493497382032',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-cd9a-7929-8fd8-8147ea7286a8',2097306,'run-timeout','Order','run-timeout',1,1798452268442507174,1798452268442507174,9223372036854775807,0,0,0,'','','run-timeout','01a2bc1b-cd9a-7929-8fd8-8147ea7286a8',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-cdc3-7980-a827-2b94eb63d1ab',2097374,'execution-timeout','Order','execution-timeout',6,1798452268483830753,1798452268483830753,1798452268579739874,5,468,3,'','','execution-timeout','01a2bc1b-cdc3-7980-a827-2b94eb63d1ab',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-ce50-7a9f-9016-915c1c7bcef9',2097315,'workflow-retry','Order','workflow-retry',3,1798452268624970286,1798452268624970286,1798452268697189405,5,434,3,'','','workflow-retry','01a2bc1b-ce50-7a9f-9016-915c1c7bcef9',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-cecf-7924-9d26-6118509ff5c4',2097322,'cron','Order','cron',1,1798452268751144848,1798452308751144848,9223372036854775807,0,0,0,'','','cron','01a2bc1b-cecf-7924-9d26-6118509ff5c4',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-cef2-7716-b0b7-53252e0310e0',2097330,'sticky','Order','sticky',1,1798452268786813732,1798452268786813732,9223372036854775807,0,0,0,'','','sticky','01a2bc1b-cef2-7716-b0b7-53252e0310e0',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-cfd6-70fa-b527-140131ec12b2',2097335,'signals-buffered','Order','signals-buffered',1,1798452269014538915,1798452269014538915,9223372036854775807,0,0,0,'','','signals-buffered','01a2bc1b-cfd6-70fa-b527-140131ec12b2',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d102-757b-9e75-9763a7fa1c38',2097345,'activity-retrying','Order','activity-retrying',1,1798452269314406794,1798452269314406794,9223372036854775807,0,0,0,'','','activity-retrying','01a2bc1b-d102-757b-9e75-9763a7fa1c38',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d252-79e2-9295-bacfb0cebc1c',2097357,'activity-heartbeat-timeout','Order','activity-heartbeat-timeout',1,1798452269650510287,1798452269650510287,9223372036854775807,0,0,0,'','','activity-heartbeat-timeout','01a2bc1b-d252-79e2-9295-bacfb0cebc1c',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d30e-70d6-9ccb-13ae5d1a9790',2097389,'activity-startToClose-timeout','Order','activity-startToClose-timeout',1,1798452269838714375,1798452269838714375,9223372036854775807,0,0,0,'','','activity-startToClose-timeout','01a2bc1b-d30e-70d6-9ccb-13ae5d1a9790',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d3ca-7507-8b8a-e01a704ed56e',2097399,'activity-scheduleToStart-timeout','Order','activity-scheduleToStart-timeout',1,1798452270026701838,1798452270026701838,9223372036854775807,0,0,0,'','','activity-scheduleToStart-timeout','01a2bc1b-d3ca-7507-8b8a-e01a704ed56e',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d43d-795a-a13c-fc604801bfcd',2097367,'activity-scheduleToClose-timeout','Order','activity-scheduleToClose-timeout',1,1798452270141291665,1798452270141291665,9223372036854775807,0,0,0,'','','activity-scheduleToClose-timeout','01a2bc1b-d43d-795a-a13c-fc604801bfcd',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d4e0-790e-af8c-2593a40591dc',2097403,'temporal-sys-scheduler:schedule-due','temporal-sys-scheduler-workflow','temporal-sys-per-ns-tq',1,1798452270304022703,1798452270304022703,9223372036854775807,0,0,0,'','','temporal-sys-scheduler:schedule-due','01a2bc1b-d4e0-790e-af8c-2593a40591dc',X'0A93010A0C5363686564756C65496E666F1282010A380A0B6D65737361676554797065122974656D706F72616C2E6170692E7363686564756C652E76312E5363686564756C654C697374496E666F0A1B0A08656E636F64696E67120F62696E6172792F70726F746F62756612290A1612040A020801220608D6E8C8D9062A0608D6E8C8D90612070A054F72646572320608D6E8C8D906','{"Bool":{"TemporalSchedulePaused":false},"Datetime":{"ScheduleNextActionTime":1798452310000000000},"Int":{"ScheduleBufferedStartsCount":0,"ScheduleRunningWorkflowCount":0},"Keyword":{"TemporalNamespaceDivision":"TemporalScheduler"}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d50e-7d2a-a533-0e8e542fd19f',2097413,'temporal-sys-scheduler:schedule-paused','temporal-sys-scheduler-workflow','temporal-sys-per-ns-tq',1,1798452270350474541,1798452270350474541,9223372036854775807,0,0,0,'','','temporal-sys-scheduler:schedule-paused','01a2bc1b-d50e-7d2a-a533-0e8e542fd19f',X'0A84020A0C5363686564756C65496E666F12F3010A1B0A08656E636F64696E67120F62696E6172792F70726F746F6275660A380A0B6D65737361676554797065122974656D706F72616C2E6170692E7363686564756C652E76312E5363686564756C654C697374496E666F1299010A1612040A020801220608D6E8C8D9062A0608D6E8C8D90612070A054F7264657220012A6C0A0C08AEE8C8D906108FF8C7B101120C08AEE8C8D90610E49DF8C6015A4C0A247363686564756C652D7061757365642D323032362D31322D32385431303A30343A33305A122430316132626331622D643534302D373063622D386332612D3265663066386562643930356001320608D6E8C8D906','{"Bool":{"TemporalSchedulePaused":true},"Datetime":{"ScheduleNextActionTime":1798452310000000000},"Int":{"ScheduleBufferedStartsCount":1,"ScheduleRunningWorkflowCount":1},"Keyword":{"TemporalNamespaceDivision":"TemporalScheduler"}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d540-70cb-8c2a-2ef0f8ebd905',2097373,'schedule-paused-2026-12-28T10:04:30Z','Order','schedule-paused',1,1798452270400123233,1798452270400123233,9223372036854775807,0,0,0,'','','schedule-paused-2026-12-28T10:04:30Z','01a2bc1b-d540-70cb-8c2a-2ef0f8ebd905',X'','{"Datetime":{"TemporalScheduledStartTime":1798452270000000000},"Keyword":{"TemporalScheduledById":"schedule-paused"}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d59d-743d-b2a1-273d63e4b0be',2097381,'batch-target-0','Order','batch-target-0',1,1798452270493752817,1798452270493752817,9223372036854775807,0,0,0,'','','batch-target-0','01a2bc1b-d59d-743d-b2a1-273d63e4b0be',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d62a-70cc-8ce6-092a2d24ae25',2097388,'batch-target-1','Order','batch-target-1',1,1798452270634793585,1798452270634793585,9223372036854775807,0,0,0,'','','batch-target-1','01a2bc1b-d62a-70cc-8ce6-092a2d24ae25',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d68f-743c-8656-8ef51fae03a7',2097421,'batch-target-2','Order','batch-target-2',1,1798452270735151554,1798452270735151554,9223372036854775807,0,0,0,'','','batch-target-2','01a2bc1b-d68f-743c-8656-8ef51fae03a7',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d706-71d4-a39b-dd13515a7fb8',2097423,'batch','temporal-sys-batch-workflow-protobuf','temporal-sys-per-ns-tq',1,1798452270854518653,1798452270854518653,9223372036854775807,0,0,0,'','','batch','01a2bc1b-d706-71d4-a39b-dd13515a7fb8',X'0A3A0A1462617463685F6F7065726174696F6E5F7479706512220A160A08656E636F64696E67120A6A736F6E2F706C61696E1208227369676E616C220A3C0A1662617463685F6F7065726174696F6E5F726561736F6E12220A160A08656E636F64696E67120A6A736F6E2F706C61696E120822726563616C6C22','{"Keyword":{"BatcherUser":"","TemporalNamespaceDivision":"TemporalBatcher"}}');
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-d73a-7e96-b1b0-e2faaf530e18',2097435,'','','',0,1798452271320400164,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-ed2c-7647-a2bb-f2a23ebd0ecc',2097394,'blocked-signaled','Order','blocked-signaled',1,1798452276524719056,1798452276524719056,9223372036854775807,0,0,0,'','','blocked-signaled','01a2bc1b-ed2c-7647-a2bb-f2a23ebd0ecc',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','01a2bc1b-ed57-7674-aa7d-6443bfdc3789',2097397,'blocked-canceled','Order','blocked-canceled',1,1798452276567154726,1798452276567154726,9223372036854775807,0,0,0,'','','blocked-canceled','01a2bc1b-ed57-7674-aa7d-6443bfdc3789',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','29e1ef15-8a69-4e9b-9f42-edfa39265e48',2097378,'execution-timeout','Order','execution-timeout',1,1798452268579739874,1798452269483830753,9223372036854775807,0,0,0,'','','execution-timeout','29e1ef15-8a69-4e9b-9f42-edfa39265e48',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','35ae1ec2-0030-4f5e-bd48-8f7f0fa12829',2097221,'continued','Order','continued',1,1798452255135138997,1798452255966475165,9223372036854775807,0,0,0,'','','continued','35ae1ec2-0030-4f5e-bd48-8f7f0fa12829',X'',NULL);
INSERT INTO "visibility" VALUES('8625fa67-3978-425c-b6f5-4a6d7325053f','c4cacbb1-0390-4185-bf0c-7aefbf46a50e',2097319,'workflow-retry','Order','workflow-retry',1,1798452268697189405,1798452308697189405,9223372036854775807,0,0,0,'','','workflow-retry','c4cacbb1-0390-4185-bf0c-7aefbf46a50e',X'',NULL);
INSERT INTO "visibility" VALUES('a3eda588-c482-40a0-a0aa-1c5518ad55fe','01a2bc1b-93b7-7eef-acb7-db1db6de7e61',2097179,'in-local-namespace','Order','in-local-namespace',1,1798452253623771000,1798452253623771000,9223372036854775807,0,0,0,'','','in-local-namespace','01a2bc1b-93b7-7eef-acb7-db1db6de7e61',X'',NULL);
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
