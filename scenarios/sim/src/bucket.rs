//! A simulated bucket with the JSON API of Google Cloud Storage. It is slow at times, and some calls
//! fail, before or after they take effect.

use std::{collections::BTreeMap, convert::Infallible, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_rpc::serve::{Listener, ServeOptions};
use cluster_runtime::{Random, Tasks};
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use tonic::service::Routes;

use crate::Simulation;

const LATENCY_MAX: Duration = Duration::from_millis(300);
/// The share of the calls that fail without an effect. As many fail after it.
const FAILURE_RATE: f64 = 0.01;
/// Few, so that short drills list several pages.
const PAGE_KEYS: usize = 40;

/// One bucket, which has any name and accepts any token.
pub struct Bucket {
    address: SocketAddr,
    objects: Objects,
    traffic: Arc<Mutex<Traffic>>,
    _server: Tasks,
}

struct Traffic {
    failure_rate: f64,
    time_per_byte: Duration,
    /// The method and the body's size of each call to the objects since the last count.
    requests: Vec<(Method, usize)>,
}

#[derive(Clone, Default)]
struct Objects(Arc<Mutex<BTreeMap<String, Bytes>>>);

impl Simulation {
    /// Starts an empty bucket.
    pub async fn bucket(&self) -> std::io::Result<Bucket> {
        let address = ([127, 0, 0, 1], self.free_port()).into();
        let options = ServeOptions {
            speaks_http1: true,
            ..ServeOptions::internal()
        };
        let network = self.0.hub.host("bucket").network();
        let listener = Listener::bind(&network, address, None, options).await?;
        let (objects, tasks) = (Objects::default(), Tasks::new("bucket"));
        let (served, random) = (objects.clone(), Random::seeded(self.random().number()));
        let traffic = Arc::new(Mutex::new(Traffic {
            failure_rate: FAILURE_RATE,
            time_per_byte: Duration::ZERO,
            requests: Vec::new(),
        }));
        let counted = traffic.clone();
        let service = tower::service_fn(move |request| {
            serve(served.clone(), counted.clone(), random.clone(), request)
        });
        let router = Routes::default()
            .into_axum_router()
            .fallback_service(service);
        listener.serve(&tasks, "bucket", router.into());
        Ok(Bucket {
            address,
            objects,
            traffic,
            _server: tasks,
        })
    }
}

impl Bucket {
    /// The URL of its API.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// The port of its API.
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Sets the share of the calls that fail without an effect. As many fail after it.
    pub fn set_failure_rate(&self, rate: f64) {
        self.traffic.lock().failure_rate = rate;
    }

    /// Slows the uploads down.
    pub fn set_time_per_byte(&self, time: Duration) {
        self.traffic.lock().time_per_byte = time;
    }

    /// Returns the method and the body's size of each request since the last call.
    pub fn take_requests(&self) -> Vec<(Method, usize)> {
        std::mem::take(&mut self.traffic.lock().requests)
    }

    /// Deletes the objects whose keys `is_lost` selects, and returns their number.
    pub fn lose(&self, mut is_lost: impl FnMut(&str) -> bool) -> usize {
        let mut objects = self.objects.0.lock();
        objects.extract_if(.., |key, _| is_lost(key)).count()
    }

    /// Returns a credentials file whose tokens come from this bucket.
    pub fn credentials(&self) -> Value {
        let token_url = format!("{}/token", self.endpoint());
        json!({
            "type": "external_account",
            "audience": "drill",
            "subject_token_type": "drill",
            "token_url": token_url,
            "credential_source": { "url": token_url },
        })
    }

    /// Copies all objects whose keys have one prefix to another prefix, in an instant.
    pub fn copy(&self, from: &str, to: &str) {
        let mut objects = self.objects.0.lock();
        let copies = objects.iter().filter_map(|(key, data)| {
            Some((format!("{to}{}", key.strip_prefix(from)?), data.clone()))
        });
        let copies = Vec::from_iter(copies);
        objects.extend(copies);
    }
}

async fn serve<B: BodyExt<Data = Bytes>>(
    objects: Objects,
    traffic: Arc<Mutex<Traffic>>,
    random: Random,
    request: Request<B>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.ok().map(|body| body.to_bytes());
    let bytes = body.as_ref().map_or(0, Bytes::len);
    let upload = traffic.lock().time_per_byte * bytes as u32;
    tokio::time::sleep(upload + LATENCY_MAX.mul_f64(random.part().powi(4))).await;
    if head.uri.path() != "/token" {
        traffic.lock().requests.push((head.method.clone(), bytes));
    }
    let fails = || random.part() < traffic.lock().failure_rate;
    let result = match body.filter(|_| !fails()) {
        Some(body) => {
            // The request takes effect even if its response is lost.
            let response = objects.call(&head.method, &head.uri, body);
            (!fails()).then_some(response)
        }
        None => None,
    };
    let (status, body) = match result {
        Some(Ok(body)) => (StatusCode::OK, body),
        Some(Err(status)) => (status, Bytes::new()),
        None => (StatusCode::SERVICE_UNAVAILABLE, Bytes::new()),
    };
    let mut response = Response::new(Full::new(body));
    *response.status_mut() = status;
    Ok(response)
}

impl Objects {
    /// Returns the response's body, or the status of its failure.
    fn call(&self, method: &Method, uri: &Uri, body: Bytes) -> Result<Bytes, StatusCode> {
        if uri.path() == "/token" {
            let token = json!({ "access_token": "drill", "expires_in": 3_600 });
            return Ok(token.to_string().into());
        }
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let parameter = |name: &str| {
            let mut pairs = uri.query()?.split('&');
            pairs
                .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
                .map(decode)
        };
        let key = uri.path().split_once("/o/").map(|(_, key)| decode(key));
        let mut objects = self.0.lock();
        let found = match (method, key) {
            (&Method::POST, None) => {
                let name = parameter("name").ok_or(StatusCode::BAD_REQUEST)?;
                if parameter("ifGenerationMatch").is_some() && objects.contains_key(&name) {
                    return Err(StatusCode::PRECONDITION_FAILED);
                }
                objects.insert(name, body);
                Some(Bytes::new())
            }
            (&Method::GET, Some(key)) => objects.get(&key).cloned(),
            (&Method::DELETE, Some(key)) => objects.remove(&key).map(|_| Bytes::new()),
            (&Method::GET, None) => {
                let prefix = parameter("prefix").ok_or(StatusCode::BAD_REQUEST)?;
                let first = parameter("startOffset").unwrap_or_default();
                let keys = objects.range(first..).map(|(key, _)| key);
                let mut keys = keys.filter(|key| key.starts_with(&prefix));
                let page = keys.by_ref().take(PAGE_KEYS);
                let items = Vec::from_iter(page.map(|key| json!({ "name": key })));
                let token = keys.next().map(|_| "more");
                let page = json!({ "items": items, "nextPageToken": token });
                Some(page.to_string().into())
            }
            _ => None,
        };
        found.ok_or(StatusCode::NOT_FOUND)
    }
}
