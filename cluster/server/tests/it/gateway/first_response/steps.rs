//! A valid request for each mutating RPC, from the table that the trial's stock clients also use.
//! `scenarios/trial/every_rpc.py` describes its format.

use serde_json::Value;

const TABLE: &str = include_str!("../../../../../../scenarios/trial/every_rpc.json");

pub(super) struct Step {
    pub rpc: String,
    /// The JSON form of the request.
    pub request: String,
    /// Whether only the later steps need this call. Any other call loses its response.
    pub prepares: bool,
}

/// Returns the steps that need no worker, for the namespace `orders`.
pub(super) fn steps() -> Vec<Step> {
    let table = TABLE.replace("$id", "").replace("$namespace", "orders");
    let tours: Vec<Value> = serde_json::from_str(&table).unwrap();
    let tours = tours.iter().filter(|tour| tour["needs"] != "worker");
    let steps = tours.flat_map(|tour| tour["steps"].as_array().unwrap());
    let step = |step: &Value| Step {
        rpc: step["rpc"].as_str().unwrap().to_owned(),
        request: step["request"].to_string(),
        prepares: step["prepares"] == true,
    };
    steps.map(step).collect()
}
