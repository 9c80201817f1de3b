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
INSERT INTO "visibility" VALUES('4307267a-b583-41b6-a1f8-811e08f17bde','01a2e22b-5043-7a51-a097-2b8d5344dd51',3145734,'closed','Order','closed',2,1799090819139415207,1799090819139415207,1799090819238188526,5,327,3,'','','closed','01a2e22b-5043-7a51-a097-2b8d5344dd51',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('4307267a-b583-41b6-a1f8-811e08f17bde','01a2e22b-50e7-7720-98bc-0e2dc5585b3f',3145739,'charging','Order','charging',1,1799090819303139497,1799090819303139497,9223372036854775807,0,0,0,'','','charging','01a2e22b-50e7-7720-98bc-0e2dc5585b3f',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('4307267a-b583-41b6-a1f8-811e08f17bde','01a2e22b-6886-7375-a9af-5fe51223e829',3145745,'sleeping','Order','sleeping',1,1799090825350269028,1799090825350269028,9223372036854775807,0,0,0,'','','sleeping','01a2e22b-6886-7375-a9af-5fe51223e829',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('4307267a-b583-41b6-a1f8-811e08f17bde','01a2e22b-694f-7874-adc3-37f3c25721a6',3145757,'','','',0,1799090845807824403,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('6690dae4-b75f-403b-bd8b-9beffcfa43e1','01a2e228-d6ea-7387-93b0-928df0998cb7',2097157,'standby','Order','standby',1,1799090657002831035,1799090657002831035,9223372036854775807,0,0,0,'','','standby','01a2e228-d6ea-7387-93b0-928df0998cb7',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('6690dae4-b75f-403b-bd8b-9beffcfa43e1','01a2e228-d89d-71db-a3da-99722278ae09',2097162,'parked','Order','parked',1,1799090657437492948,1799090657437492948,9223372036854775807,0,0,0,'','','parked','01a2e228-d89d-71db-a3da-99722278ae09',X'',NULL);
INSERT INTO "visibility" VALUES('6690dae4-b75f-403b-bd8b-9beffcfa43e1','01a2e22c-0c08-7598-871f-d9efd10b6af3',3145901,'nexus-remote','Order','nexus-remote',1,1799090867208284638,1799090867208284638,9223372036854775807,0,0,0,'','','nexus-remote','01a2e22c-0c08-7598-871f-d9efd10b6af3',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('7f992cf9-e7e7-4ba1-b476-007baf0a4e1f','01a2e22b-1ddb-78f7-a65e-b9783cb5710b',2097171,'fenced','Order','fenced',1,1799090806235360443,1799090806235360443,9223372036854775807,0,0,0,'','','fenced','01a2e22b-1ddb-78f7-a65e-b9783cb5710b',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('c1e72255-329b-4f92-bcf9-6da864df221c','01a2e22b-c48f-70f2-be75-a928505cc9c7',3145762,'taken-over','Order','taken-over',1,1799090848911494379,1799090848911494379,9223372036854775807,0,0,0,'','','taken-over','01a2e22b-c48f-70f2-be75-a928505cc9c7',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e228-9b0f-72b7-859a-a6e575354474',1048580,'diverged','Order','diverged',1,1799090641679292052,1799090641679292052,9223372036854775807,0,0,0,'','','diverged','01a2e228-9b0f-72b7-859a-a6e575354474',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e228-9d74-7360-bae0-78fc868d447a',2097162,'started-twice','Order','started-twice',5,1799090642292032616,1799090642292032616,1799090646056226698,3,359,2,'','','started-twice','01a2e228-9d74-7360-bae0-78fc868d447a',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e228-a677-7a6f-8e9a-195af3392c13',2097154,'started-twice','Order','started-twice',1,1799090644599723594,1799090644599723594,9223372036854775807,0,0,0,'','','started-twice','01a2e228-a677-7a6f-8e9a-195af3392c13',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-dce1-77b2-87b8-5535d11f92f7',3145768,'attributes-typed','Order','attributes-typed',1,1799090855137718804,1799090855137718804,9223372036854775807,0,0,0,'','','attributes-typed','01a2e22b-dce1-77b2-87b8-5535d11f92f7',X'','{"Bool":{"Bool01":true},"Datetime":{"Datetime01":1577934245000000000},"Double":{"Double01":4609434218613702656},"Int":{"Int01":-5},"Keyword":{"Keyword01":"c9"},"KeywordList":{"KeywordList01":["red","large"]},"Text":{"Text01":"Leave at the door"},"Words":{"Text01":["at","door","leave","the"],"Text01_phrase":" leave at the door "}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-e18b-76ed-9cc9-7032337e2b0b',3145737,'completed','Order','completed',2,1799090856331074943,1799090856331074943,1799090856998226390,13,1143,6,'','','completed','01a2e22b-e18b-76ed-9cc9-7032337e2b0b',X'0A280A046E6F746512200A160A08656E636F64696E67120A6A736F6E2F706C61696E12062267696674220A260A0470616964121E0A160A08656E636F64696E67120A6A736F6E2F706C61696E120474727565','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-e486-751a-9a62-b9df86fcbe6b',3145773,'failed','Order','failed',3,1799090857094577443,1799090857094577443,1799090857348151952,5,343,3,'','','failed','01a2e22b-e486-751a-9a62-b9df86fcbe6b',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-e5ea-79d7-a41e-379cc315c320',3145745,'canceled','Order','canceled',4,1799090857450533627,1799090857450533627,1799090857931485426,6,368,4,'','','canceled','01a2e22b-e5ea-79d7-a41e-379cc315c320',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-e892-74e9-a80f-78722c08b9d7',3145779,'terminated','Order','terminated',5,1799090858130459266,1799090858130459266,1799090858238961174,3,254,2,'','','terminated','01a2e22b-e892-74e9-a80f-78722c08b9d7',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-e985-7cb3-ac21-8f8549ff344d',3145760,'timed-out','Order','timed-out',7,1799090858373624101,1799090858373624101,1799090859400788971,3,234,2,'','','timed-out','01a2e22b-e985-7cb3-ac21-8f8549ff344d',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-e9af-7895-b86c-b3faa456d7d2',3145787,'','','',0,1799090859200824565,0,1,0,0,0,'','','','',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-eab5-7b34-b42a-edcba3b4e142',3145751,'task-waiting','Order','task-waiting',1,1799090858677612257,1799090858677612257,9223372036854775807,0,0,0,'','','task-waiting','01a2e22b-eab5-7b34-b42a-edcba3b4e142',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-ebe1-7d67-9de8-fdca58d06b0a',3145754,'task-failed','Order','task-failed',1,1799090858977030936,1799090858977030936,9223372036854775807,0,0,0,'','','task-failed','01a2e22b-ebe1-7d67-9de8-fdca58d06b0a',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-ecc9-7ee4-baad-edf2b1af02f9',3145792,'timer-pending','Order','timer-pending',1,1799090859209983948,1799090859209983948,9223372036854775807,0,0,0,'','','timer-pending','01a2e22b-ecc9-7ee4-baad-edf2b1af02f9',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-ee67-7e45-8f2d-3f35f959ab96',3145798,'cancel-requested','Order','cancel-requested',1,1799090859623490164,1799090859623490164,9223372036854775807,0,0,0,'','','cancel-requested','01a2e22b-ee67-7e45-8f2d-3f35f959ab96',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-efbe-7d61-847d-9728d98405af',3145804,'continued','Order','continued',6,1799090859966450402,1799090859966450402,1799090860219955040,5,405,3,'','','continued','01a2e22b-efbe-7d61-847d-9728d98405af',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-f131-7dcd-a7f0-6c990fbfb080',3145816,'reset','Order','reset',5,1799090860337912383,1799090860337912383,1799090860687576836,7,514,5,'','','reset','01a2e22b-f131-7dcd-a7f0-6c990fbfb080',X'','{"KeywordList":{"BuildIds":["unversioned","unversioned:build-1"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-f28f-7d47-9c81-23c49d4ee4d8',3145819,'reset','Order','reset',1,1799090860687589800,1799090860687589800,9223372036854775807,0,0,0,'','','reset','01a2e22b-f28f-7d47-9c81-23c49d4ee4d8',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-f31e-7122-a245-86b7c54994f3',3145766,'parent','Order','parent',1,1799090860830884602,1799090860830884602,9223372036854775807,0,0,0,'','','parent','01a2e22b-f31e-7122-a245-86b7c54994f3',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-f443-7395-852e-ef2c4db06e0b',3145823,'child','Order','child',1,1799090861123553020,1799090861123553020,9223372036854775807,0,0,0,'parent','01a2e22b-f31e-7122-a245-86b7c54994f3','parent','01a2e22b-f31e-7122-a245-86b7c54994f3',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-f468-7d75-9dbe-0cc0e65b0b58',3145825,'orphan','Order','orphan',1,1799090861160803869,1799090861160803869,9223372036854775807,0,0,0,'parent','01a2e22b-f31e-7122-a245-86b7c54994f3','parent','01a2e22b-f31e-7122-a245-86b7c54994f3',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-f60b-7c8c-b165-ea0e8c1223d9',3145774,'activity-waiting','Order','activity-waiting',1,1799090861579366293,1799090861579366293,9223372036854775807,0,0,0,'','','activity-waiting','01a2e22b-f60b-7c8c-b165-ea0e8c1223d9',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-f754-7436-814a-d41cf54bd0ff',3145833,'activity-running','Order','activity-running',1,1799090861908935284,1799090861908935284,9223372036854775807,0,0,0,'','','activity-running','01a2e22b-f754-7436-814a-d41cf54bd0ff',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-f9d3-75ed-a9ea-caf16490e270',3145842,'activity-canceling','Order','activity-canceling',1,1799090862547480581,1799090862547480581,9223372036854775807,0,0,0,'','','activity-canceling','01a2e22b-f9d3-75ed-a9ea-caf16490e270',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-fce9-727f-8c25-cbddb0c84882',3145852,'activity-large-input','Order','activity-large-input',1,1799090863337089419,1799090863337089419,9223372036854775807,0,0,0,'','','activity-large-input','01a2e22b-fce9-727f-8c25-cbddb0c84882',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-fe23-7794-8193-73ed454ad628',3145858,'priorities','Order','priorities',1,1799090863651673859,1799090863651673859,9223372036854775807,0,0,0,'','','priorities','01a2e22b-fe23-7794-8193-73ed454ad628',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22b-ffdb-736c-a457-b25cf7ffc2c9',3145866,'attributes-closed','Order','attributes-closed',2,1799090864091939426,1799090864091939426,1799090864332141172,5,545,3,'','','attributes-closed','01a2e22b-ffdb-736c-a457-b25cf7ffc2c9',X'','{"Int":{"Int01":7},"Keyword":{"Keyword01":"c1"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-0110-70c8-8adc-f3bd45fad973',3145776,'attributes-open','Order','attributes-open',1,1799090864400219018,1799090864400219018,9223372036854775807,0,0,0,'','','attributes-open','01a2e22c-0110-70c8-8adc-f3bd45fad973',X'','{"Int":{"Int01":0},"Keyword":{"Keyword01":"c1"}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-019c-7d39-9c76-511402acdd07',3145873,'attributes-upserted','Order','attributes-upserted',1,1799090864540818553,1799090864540818553,9223372036854775807,0,0,0,'','','attributes-upserted','01a2e22c-019c-7d39-9c76-511402acdd07',X'','{"Int":{"Int01":9},"Keyword":{"Keyword01":"c2"},"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-033d-7884-bdad-951822855c4f',3145878,'updates','Order','updates',1,1799090864957742710,1799090864957742710,9223372036854775807,0,0,0,'','','updates','01a2e22c-033d-7884-bdad-951822855c4f',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-0625-78bf-89b9-97719fd22e0e',3145887,'paused','Order','paused',8,1799090865701404144,1799090865701404144,9223372036854775807,0,0,0,'','','paused','01a2e22c-0625-78bf-89b9-97719fd22e0e',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["Workflow:paused","Reason:audit"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-07c4-7b87-a995-e77b28a809c3',3145785,'activity-paused','Order','activity-paused',1,1799090866116538870,1799090866116538870,9223372036854775807,0,0,0,'','','activity-paused','01a2e22c-07c4-7b87-a995-e77b28a809c3',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Charge"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-09ab-7d2e-95c4-3c016222495f',3145895,'activity-held','Order','activity-held',1,1799090866603838266,1799090866603838266,9223372036854775807,0,0,0,'','','activity-held','01a2e22c-09ab-7d2e-95c4-3c016222495f',X'','{"KeywordList":{"BuildIds":["unversioned"],"TemporalPauseInfo":["property:activityType=Refund"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-0dc1-71b1-a8b8-15e6202cf682',3145786,'nexus-remote-handler','Order','nexus-remote-handler',1,1799090867649403683,1799090867649403683,9223372036854775807,0,0,0,'','','nexus-remote-handler','01a2e22c-0dc1-71b1-a8b8-15e6202cf682',X'',NULL);
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-0fb1-7bcf-b6b4-ca8973734ae3',3145793,'time-skipping','Order','time-skipping',1,1799090868145669480,1799090868145669480,9223372036854775807,0,0,0,'','','time-skipping','01a2e22c-0fb1-7bcf-b6b4-ca8973734ae3',X'','{"KeywordList":{"BuildIds":["unversioned"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-10f1-7119-a791-86e4925c2777',3145908,'temporal-sys-activity:standalone-waiting','Charge','standalone-waiting',1,1799090868465831584,1799090868465831584,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-waiting','01a2e22c-10f1-7119-a791-86e4925c2777',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-1157-7c01-b786-bc7afac6f9fe',3145910,'temporal-sys-activity:standalone-running','Charge','standalone-running',1,1799090868567216684,1799090868567216684,9223372036854775807,0,0,0,'','','temporal-sys-activity:standalone-running','01a2e22c-1157-7c01-b786-bc7afac6f9fe',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-120c-7d73-abd2-a46ed0e5ebe1',3145803,'temporal-sys-activity:standalone-completed','Charge','standalone-completed',2,1799090868748120014,1799090868748120014,1799090868921349805,6,844,2,'','','temporal-sys-activity:standalone-completed','01a2e22c-120c-7d73-abd2-a46ed0e5ebe1',X'','{"Keyword":{"TemporalNamespaceDivision":"3332429922"}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-18ab-789e-986e-92671791e169',3145916,'versioned-pinned','Order','versioned',1,1799090870443278658,1799090870443278658,9223372036854775807,0,0,0,'','','versioned-pinned','01a2e22c-18ab-789e-986e-92671791e169',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:a"],"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-199d-779a-8b26-c7ae55dc7ef4',3145919,'versioned-auto-upgrade','Order','versioned',1,1799090870685951302,1799090870685951302,9223372036854775807,0,0,0,'','','versioned-auto-upgrade','01a2e22c-199d-779a-8b26-c7ae55dc7ef4',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:a","TemporalWorkflowVersioningBehavior":"AutoUpgrade"},"KeywordList":{"TemporalUsedWorkerDeploymentVersions":["shop:a"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','01a2e22c-1b87-727e-8595-d57c4db9acee',3145922,'versioned-override','Order','versioned',1,1799090871175600848,1799090871175600848,9223372036854775807,0,0,0,'','','versioned-override','01a2e22c-1b87-727e-8595-d57c4db9acee',X'','{"Keyword":{"TemporalWorkerDeployment":"shop","TemporalWorkerDeploymentVersion":"shop:b","TemporalWorkflowVersioningBehavior":"Pinned"},"KeywordList":{"BuildIds":["pinned:shop:b"],"TemporalUsedWorkerDeploymentVersions":["shop:b"]}}');
INSERT INTO "visibility" VALUES('f4087bc2-7286-41a6-a631-5c4f03ccdd54','41b402f0-d071-4b3e-a023-fbd41a14fba9',3145807,'continued','Order','continued',1,1799090860219955040,1799090860966450402,9223372036854775807,0,0,0,'','','continued','41b402f0-d071-4b3e-a023-fbd41a14fba9',X'',NULL);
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
