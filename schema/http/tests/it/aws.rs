//! Which credentials and endpoints the variables select.

use bytes::Bytes;
use http::Request;
use schema_http::{AwsSigner, AwsVariables};

use crate::mock::{Mock, client};

const CONTAINER: &str = r#"{"AccessKeyId":"container","SecretAccessKey":"s","Token":"t",
    "Expiration":"2200-01-01T00:00:00Z"}"#;
const WEB_IDENTITY: &str = "<R><AssumeRoleWithWebIdentityResult><Credentials>\
    <AccessKeyId>web</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
    <SessionToken>t</SessionToken><Expiration>2200-01-01T00:00:00Z</Expiration>\
    </Credentials></AssumeRoleWithWebIdentityResult></R>";

/// Returns the `authorization` header of a signed request. Every fallback is the mock.
async fn sign(mock: &Mock, variables: &[(&str, &str)]) -> Result<String, String> {
    let fallbacks = [
        "AWS_METADATA_ENDPOINT",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT",
        "AWS_ENDPOINT_URL_STS",
    ];
    let fallbacks = fallbacks.map(|name| (name, mock.url.as_str()));
    let variables = AwsVariables::new(variables.iter().copied().chain(fallbacks));
    let signer = AwsSigner::from_variables("eu-west-1".into(), &variables, client());
    let request = Request::get(&mock.url).body(Bytes::new()).unwrap();
    let signer = signer.map_err(|error| error.to_string())?;
    let signed = signer.sign("s3", request).await.unwrap();
    Ok(signed.headers()["authorization"].to_str().unwrap().into())
}

#[tokio::test]
async fn a_container_endpoint_gets_the_token_of_the_variable_or_none() {
    let mock = Mock::start(|_| (200, CONTAINER.into())).await;
    for (token, expected) in [("secret", Some("secret")), ("", None)] {
        let variables = [
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", mock.url.as_str()),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN", token),
        ];
        let header = sign(&mock, &variables).await.unwrap();
        assert!(header.contains("Credential=container/"), "{header}");
        let requests = mock.take_requests();
        let sent = requests[0].headers().get("authorization");
        assert_eq!(sent.map(|value| value.to_str().unwrap()), expected);
    }
}

#[tokio::test]
async fn empty_key_variables_do_not_override_a_web_identity() {
    let mock = Mock::start(|_| (200, WEB_IDENTITY.into())).await;
    let variables = [
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "/dev/null"),
        ("AWS_ROLE_ARN", "role"),
    ];
    let header = sign(&mock, &variables).await.unwrap();
    assert!(header.contains("Credential=web/"), "{header}");
}

#[tokio::test]
async fn disabled_instance_metadata_is_not_called() {
    let mock = Mock::start(|_| (200, CONTAINER.into())).await;
    let refused = sign(&mock, &[("AWS_EC2_METADATA_DISABLED", "True")]).await;
    assert!(refused.unwrap_err().contains("no AWS credentials"));
    assert!(mock.take_requests().is_empty());
}

#[test]
fn the_endpoint_follows_the_variables_and_the_partition() {
    let endpoint = |variables: &[(&str, &str)], region| {
        AwsVariables::new(variables.iter().copied()).endpoint("s3", region)
    };
    let (any, s3) = (("AWS_ENDPOINT_URL", "any"), ("AWS_ENDPOINT_URL_S3", "s3"));
    let ignore = ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true");
    assert_eq!(endpoint(&[any], "eu-west-1"), "any");
    assert_eq!(endpoint(&[any, s3], "eu-west-1"), "s3");
    assert_eq!(
        endpoint(&[any, ignore], "eu-west-1"),
        "https://s3.eu-west-1.amazonaws.com"
    );
    assert_eq!(
        endpoint(&[], "cn-north-1"),
        "https://s3.cn-north-1.amazonaws.com.cn"
    );
}

#[tokio::test]
async fn a_signed_url_has_no_default_port() {
    let key = AwsVariables::new([("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b")]);
    let signer = AwsSigner::from_variables("eu-west-1".into(), &key, client()).unwrap();
    let request = Request::get("https://127.0.0.1:443/a//b?c").body(Bytes::new());
    let signed = signer.sign("es", request.unwrap()).await.unwrap();
    assert_eq!(signed.uri(), "https://127.0.0.1/a//b?c");
}
