//! Signing in and out. The cookie holds the user's own token, so the server keeps no session.

use http::StatusCode;
use maud::html;
use tonic::{Code, Status};

use crate::{
    layout::{self, Page, Reply, Section},
    url::{self, ROOT},
    visit::Visit,
    widgets::{self, Tone},
};

pub(crate) async fn sign_in(visit: &mut Visit) -> Reply {
    let token = visit.param("token").trim();
    let token = token.strip_prefix("Bearer ").unwrap_or(token).to_owned();
    if !visit.use_token(&token) {
        let cause = "A token is a JWT of at most 4,000 characters.";
        return form(visit, Some(cause.to_owned())).into();
    }
    match visit.admit().await {
        Ok(()) => Reply::Redirect {
            to: destination(visit).to_owned(),
            cookie: Some(cookie(visit, &token)),
        },
        Err(status) => not_admitted(visit, &status).into(),
    }
}

pub(crate) fn sign_out(visit: &Visit) -> Reply {
    Reply::Redirect {
        to: ROOT.to_owned(),
        cookie: Some(cookie(visit, "") + "; Max-Age=0"),
    }
}

fn cookie(visit: &Visit, token: &str) -> String {
    // The origin is the browser's view, so this also holds behind a proxy that ends TLS.
    let secure = match visit.header("origin").starts_with("https://") {
        true => "; Secure",
        false => "",
    };
    format!(
        "{}={token}; Path={ROOT}; HttpOnly; SameSite=Strict{secure}",
        visit.cookie_name()
    )
}

/// The page to show after signing in.
fn destination(visit: &Visit) -> &str {
    let wanted = match visit.is_post {
        true => visit.param("next"),
        false => visit.address(),
    };
    if url::is_own(wanted) { wanted } else { ROOT }
}

/// The page for a caller that may not read the replication status.
pub(crate) fn not_admitted(visit: &Visit, status: &Status) -> Page {
    match (status.code(), &visit.shared.options.token_header) {
        (Code::PermissionDenied, Some(_)) => {
            let is_anonymous = visit
                .caller()
                .is_some_and(|caller| caller.subject().is_empty());
            form(visit, (!is_anonymous).then(|| widgets::cause(status)))
        }
        (Code::PermissionDenied, None) => disabled(status),
        _ => layout::error_page(status),
    }
}

fn form(visit: &Visit, problem: Option<String>) -> Page {
    let body = html! {
        form.card.gate method="post" action=(url::page("/sign-in", &[])) {
            h1 { "Sign in to " (visit.cluster()) }
            p.muted {
                "Use the token that you pass to the CLI. " code { "temporal-system:read" }
                " lets you view, and " code { "temporal-system:admin" } " lets you act."
            }
            @if let Some(problem) = &problem {
                (widgets::notice(Tone::Bad, "Access denied", html! { (widgets::sentence(problem)) }))
            }
            input type="hidden" name="next" value=(destination(visit));
            label.field {
                span { "Token" }
                input type="password" name="token" required autofocus autocomplete="off";
                small { "This browser keeps it in a cookie until you sign out or close the browser." }
            }
            button.button.primary { "Sign in" }
            // Browsers withhold the cookie when a link on another site opens the page.
            @if visit.header("sec-fetch-site") == "cross-site" {
                a href=(destination(visit)) { "I am signed in already" }
            }
        }
    };
    Page::new("Sign in", Section::None, body).with_status(StatusCode::FORBIDDEN)
}

fn disabled(status: &Status) -> Page {
    let body = html! {
        div.card.gate {
            h1 { "The console is disabled on this port" }
            p.muted { "It can move namespaces between clusters, so it needs to know who you are. Choose one:" }
            ul {
                li { "Set " code { "global.authorization" } ", and sign in with a token." }
                li { "Set " code { "global.tls.frontend.server.requireClientAuth" } ", and use a client certificate." }
                li { "Bind the frontend to a loopback address, and connect through a tunnel." }
            }
            details { summary { "The server's response" } p.muted { (widgets::sentence(status.message())) } }
        }
    };
    Page::new("Console disabled", Section::None, body).with_status(StatusCode::FORBIDDEN)
}
