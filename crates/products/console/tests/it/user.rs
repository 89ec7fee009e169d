//! Users of a site with logins.

use mainstem_access::Acl;
use mainstem_stdx::Secret;
use reqwest::{Method, RequestBuilder};
use serde_json::json;

use crate::site::Site;

pub(crate) const ADMIN: &str = "root";
const PASSWORD: &str = "correct horse battery";

enum Proof {
    Nothing,
    Password(String),
    Cookie(String),
}

pub(crate) struct User<'a> {
    site: &'a Site,
    proof: Proof,
}

impl Site {
    pub(crate) fn stranger(&self) -> User<'_> {
        let proof = Proof::Nothing;
        User { site: self, proof }
    }

    pub(crate) fn admin(&self) -> User<'_> {
        let proof = Proof::Password(ADMIN.to_owned());
        User { site: self, proof }
    }

    /// Creates a user.
    pub(crate) async fn user(&self, name: &str, acls: &[Acl]) -> User<'_> {
        self.cluster
            .set_password(name, &Secret::new(PASSWORD))
            .await
            .unwrap();
        self.cluster.create_acls(acls).await.unwrap();
        let proof = Proof::Password(name.to_owned());
        User { site: self, proof }
    }
}

impl User<'_> {
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self
            .site
            .http
            .request(method, format!("{}{path}", self.site.url));
        let request = request.header("x-mainstem", "1");
        match &self.proof {
            Proof::Nothing => request,
            Proof::Password(user) => request.basic_auth(user, Some(PASSWORD)),
            Proof::Cookie(cookie) => request.header("cookie", cookie),
        }
    }

    /// The same user with a session, as in a browser.
    pub(crate) async fn log_in(&self) -> Self {
        let Proof::Password(user) = &self.proof else {
            panic!("a login needs a password");
        };
        let request = self.site.stranger().request(Method::POST, "/api/login");
        let request = request.json(&json!({ "user": user, "password": PASSWORD }));
        let response = request.send().await.unwrap();
        let cookie = response.headers()["set-cookie"].to_str().unwrap();
        let proof = Proof::Cookie(cookie.split(';').next().unwrap().to_owned());
        Self { proof, ..*self }
    }

    /// The status and the lines of `POST /sql`.
    pub(crate) async fn sql(&self, sql: &str) -> (u16, String) {
        let request = self.request(Method::POST, "/sql");
        let response = request
            .json(&json!({ "sql": sql, "wait": true }))
            .send()
            .await
            .unwrap();
        let status = response.status().as_u16();
        (status, response.text().await.unwrap().trim().to_owned())
    }
}
