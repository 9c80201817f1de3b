//! Visibility rows that release 0.2.0 wrote, before the search attribute backfill rewrites them.

use schema_sql::Options;
use schema_store::{Store, visibility::query::Query};
use sqlx::{AssertSqlSafe, Connection, SqliteConnection, sqlite::SqliteConnectOptions};

use crate::{server::Server, write_row};

const AS_WRITTEN_BY_0_2_0: &str = r#"UPDATE visibility SET search_attributes = '{
    "Datetime": {"Datetime01": 9223372036854775807, "Datetime02": 1893456000000000001},
    "Text": {"Text01": "José com.shop.Order"},
    "Words": {"Text01": ["com", "josé", "order", "shop"]}}'"#;

async fn check_filters(store: &Store) {
    let aliases = [
        ("Text01", "Note"),
        ("Datetime01", "Due"),
        ("Datetime02", "Paid"),
    ];
    let aliases = aliases.map(|(field, name)| (field.to_owned(), name.to_owned()));
    let (aliases, namespace_id) = (aliases.into_iter().collect(), "ns".into());
    for (filter, wanted) in [
        ("Note = 'shop'", 1),
        ("Note = 'José'", 1),
        ("Note = 'com.shop.order'", 1),
        ("Note != 'com.shop.order'", 0),
        ("Note = 'com.other.Thing'", 0),
        ("Note != 'com.other.Thing'", 1),
        ("Note = 'shop.com'", 0),
        ("Note != 'com.shop'", 0),
        ("Due > '3000-01-01T00:00:00Z'", 1),
        ("Paid = '2030-01-01T00:00:00.000000001Z'", 1),
    ] {
        let query = Query::parse(filter, &aliases).expect(filter);
        let page = (store.visibility).visibility_list(&namespace_id, &query, 10, None);
        assert_eq!(page.await.expect(filter).records.len(), wanted, "{filter}");
    }
}

#[tokio::test]
async fn earlier_rows_are_filtered_on_sqlite() {
    let folder = tempfile::tempdir().expect("folder");
    let store = schema_sql::open(Options::sqlite(folder.path().join("test.db"))).await;
    let store = store.expect("open");
    write_row(&store).await;
    let file = SqliteConnectOptions::new().filename(folder.path().join("test.db-visibility"));
    let mut database = SqliteConnection::connect_with(&file)
        .await
        .expect("connect");
    let update = sqlx::raw_sql(AssertSqlSafe(AS_WRITTEN_BY_0_2_0)).execute(&mut database);
    update.await.expect("update");
    check_filters(&store).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn earlier_rows_are_filtered_on_postgres() {
    let Some(server) = Server::start().await else {
        return;
    };
    let mut options = server.options("postgres");
    options.auto_setup = true;
    let store = schema_sql::open(options).await.expect("open");
    write_row(&store).await;
    server.run("postgres", AS_WRITTEN_BY_0_2_0).await;
    check_filters(&store).await;
}
