//! Sends requests to one node of the cluster at a time.

use std::time::Duration;

use bytes::Bytes;
use mainstem_plugin::{Config, Error};
use reqwest::{Method, Url};
use serde_json::Value as Json;

use super::config;
use super::error::SearchError;
use crate::http::{self, Response};

pub struct Client {
    http: reqwest::Client,
    /// The first one is in use.
    urls: Vec<Url>,
    user: String,
    password: String,
}

impl Client {
    pub fn new(config: &Config) -> Result<Self, Error> {
        Ok(Self {
            http: http::client(Duration::from_millis(config.number("read.timeout.ms")))?,
            urls: config::urls(config)?,
            user: config.text("connection.username").to_owned(),
            password: config.text("connection.password").to_owned(),
        })
    }

    /// Tries each node once, until one responds.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Response, SearchError> {
        let mut untried = self.urls.len();
        loop {
            let mut request = self
                .http
                .request(method.clone(), format!("{}{path}", self.urls[0]));
            if !self.user.is_empty() {
                request = request.basic_auth(&self.user, Some(&self.password));
            }
            let result = http::send(
                request
                    .header("content-type", "application/json")
                    .body(body.clone()),
            )
            .await;
            untried -= 1;
            if result.is_ok() || untried == 0 {
                return Ok(result?);
            }
            self.urls.rotate_left(1);
        }
    }

    pub async fn get(&mut self, path: &str) -> Result<Json, SearchError> {
        read(&self.send(Method::GET, path, Bytes::new()).await?)
    }

    pub async fn put(&mut self, path: &str, body: &Json) -> Result<Json, SearchError> {
        read(
            &self
                .send(Method::PUT, path, body.to_string().into())
                .await?,
        )
    }
}

fn read(response: &Response) -> Result<Json, SearchError> {
    match response.status {
        200 => serde_json::from_slice(&response.body).map_err(|_| SearchError::Unreadable),
        _ => Err(SearchError::of_response(response)),
    }
}
