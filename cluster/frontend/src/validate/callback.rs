//! Completion callbacks: where they may lead, and how large they may be.

use std::collections::HashMap;

use cluster_rpc::status;
use http::{HeaderName, HeaderValue};
use proto_messages::temporal::api::common::v1::{
    Callback,
    callback::{Nexus, Variant},
};

use super::{Checked, refuse};
use crate::limits::{self, Limits};

/// Checks callbacks, and brings the names of their headers into lower case.
pub(crate) fn callbacks(callbacks: &mut [Callback], limits: Limits<'_>) -> Checked {
    let most = limits.get(&limits::CALLBACKS);
    if callbacks.len() > most {
        return refuse(format!(
            "cannot attach more than {most} callbacks to an execution"
        ));
    }
    for callback in callbacks {
        match &mut callback.variant {
            Some(Variant::Nexus(nexus)) => {
                address(&nexus.url, limits)?;
                headers(nexus, limits)?;
            }
            Some(Variant::Internal(_)) => {
                return refuse("unsupported callback variant: *common.Callback_Internal_");
            }
            other => {
                let kind = match other {
                    None => "<nil>",
                    Some(_) => "*common.Callback_NexusHandler_",
                };
                let text = format!("unknown callback variant: {kind}");
                return Err(status::unimplemented(text));
            }
        }
    }
    Ok(())
}

fn address(url: &str, limits: Limits<'_>) -> Checked {
    let most = limits.get(&limits::CALLBACK_URL);
    if url.len() > most {
        return refuse(format!(
            "invalid url: url length longer than max length allowed of {most}"
        ));
    }
    limits.check_callback_address(url).or_else(refuse)
}

fn headers(nexus: &mut Nexus, limits: Limits<'_>) -> Checked {
    let sizes = nexus
        .header
        .iter()
        .map(|(name, value)| name.len() + value.len());
    let most = limits.get(&limits::CALLBACK_HEADER);
    if sizes.sum::<usize>() > most {
        return refuse(format!(
            "invalid header: header size longer than max allowed size of {most}"
        ));
    }
    let mut folded = HashMap::default();
    for (name, value) in std::mem::take(&mut nexus.header) {
        // One that cannot be sent would fail for ever.
        let is_sound = HeaderName::try_from(&name).is_ok() && HeaderValue::try_from(&value).is_ok();
        if !is_sound {
            return refuse(format!("invalid header: {name:?} cannot be sent"));
        }
        folded.insert(name.to_lowercase(), value);
    }
    nexus.header = folded;
    Ok(())
}

#[cfg(test)]
mod tests {
    use cluster_runtime::{Settings, settings::Value};

    use super::*;

    fn address_of(pattern: &str, allow_insecure: bool) -> Value {
        let entries = [
            ("Pattern".to_owned(), Value::from(pattern)),
            ("allowInsecure".to_owned(), Value::from(allow_insecure)),
        ];
        Value::Map(entries.into())
    }

    /// The text with which callbacks to this address are refused; nothing when they are not.
    fn refusal(url: &str, settings: &Settings) -> String {
        let nexus = Nexus {
            url: url.into(),
            header: [("X-Token".to_owned(), "t".to_owned())].into(),
        };
        let mut given = [Callback {
            variant: Some(Variant::Nexus(nexus)),
            ..Default::default()
        }];
        match callbacks(&mut given, Limits::new(settings, "orders")) {
            Err(status) => status.message().to_owned(),
            Ok(()) => {
                let [
                    Callback {
                        variant: Some(Variant::Nexus(nexus)),
                        ..
                    },
                ] = &given
                else {
                    panic!("{given:?}");
                };
                assert!(nexus.header.contains_key("x-token"));
                String::new()
            }
        }
    }

    #[test]
    fn callbacks_are_limited_in_number_and_headers() {
        let settings = Settings::of([
            (
                "callback.allowedAddresses",
                Value::List(vec![address_of("*", false)]),
            ),
            (limits::CALLBACKS.name(), Value::Int(2)),
            ("frontend.callbackHeaderMaxLength", Value::Int(4)),
        ]);
        for (count, value, is_taken) in [(2, "abc", true), (3, "abc", false), (1, "abcd", false)] {
            let nexus = Nexus {
                url: "https://a.example".into(),
                header: [("k".to_owned(), value.to_owned())].into(),
            };
            let callback = Callback {
                variant: Some(Variant::Nexus(nexus)),
                ..Default::default()
            };
            let checked = callbacks(&mut vec![callback; count], Limits::new(&settings, "orders"));
            let refusal = (!is_taken).then_some(tonic::Code::InvalidArgument);
            assert_eq!(checked.err().map(|s| s.code()), refusal, "{count} {value}");
        }
    }

    #[test]
    fn callbacks_lead_to_allowed_addresses_alone() {
        let none = Settings::new();
        assert_eq!(
            refusal("https://a.example/x", &none),
            "invalid url: url does not match any configured callback address: https://a.example/x"
        );
        let rules = vec![
            address_of("*.example", false),
            address_of("127.0.0.*:8*", true),
        ];
        let some = Settings::of([("callback.allowedAddresses", Value::List(rules))]);
        for good in [
            "https://a.b.example/x",
            "http://127.0.0.1:80",
            "HTTP://127.0.0.1:8080/x",
            "temporal://system",
        ] {
            assert_eq!(refusal(good, &some), "", "{good}");
        }
        for (bad, text) in [
            ("http://a.example", "does not allow insecure connections"),
            ("https://a.example.org", "does not match any"),
            ("https://a.example@evil.org", "does not match any"),
            ("temporal://other", "unknown scheme: temporal://other"),
            ("a.example", "unknown scheme"),
            ("https:///x", "missing host"),
        ] {
            let refused = refusal(bad, &some);
            assert!(refused.contains(text), "{bad}: {refused}");
        }
        let long = format!("https://a.example/{}", "x".repeat(1_000));
        assert!(refusal(&long, &some).ends_with("max length allowed of 1000"));
    }
}
