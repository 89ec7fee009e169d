//! Reads a node's `/metrics` and turns its counters into a [`NodeHealth`].

mod page;
mod reports;
#[cfg(test)]
mod tests;
mod window;

use mainstem_schema::client::HttpSecurity;

use crate::limits::{SCRAPE_BYTES_MAX, SCRAPE_TIMEOUT};
use crate::model::NodeHealth;
use page::Page;
pub(crate) use reports::rank_reports;
use window::History;

/// Why a scrape failed.
#[derive(Debug, thiserror::Error)]
pub enum ScrapeError {
    #[error("{0}")]
    Http(#[from] reqwest::Error),
    #[error("the page is larger than {SCRAPE_BYTES_MAX} bytes")]
    TooLarge,
    #[error("the page isn't /metrics of a Mainstem node")]
    Foreign,
}

/// Scrapes one node, and keeps a few earlier pages to compute rates.
#[derive(Debug)]
pub struct Scraper {
    url: String,
    security: HttpSecurity,
    http: Option<reqwest::Client>,
    history: History,
}

impl Scraper {
    /// `url` is the address of `/metrics`.
    pub fn new(url: String, security: HttpSecurity) -> Self {
        Self {
            url,
            security,
            http: None,
            history: History::default(),
        }
    }

    /// Reads the current figures.
    pub async fn scrape(&mut self) -> Result<NodeHealth, ScrapeError> {
        let page = Page::parse(&String::from_utf8_lossy(&self.download().await?));
        self.history.add(page).ok_or(ScrapeError::Foreign)
    }

    async fn download(&mut self) -> Result<Vec<u8>, ScrapeError> {
        let http = match &self.http {
            Some(http) => http,
            None => {
                // The request reports an invalid URL.
                let url = reqwest::Url::parse(&self.url).ok();
                let builder = self.security.client(url.as_slice());
                self.http.insert(builder.timeout(SCRAPE_TIMEOUT).build()?)
            }
        };
        let request = http.get(&self.url).query(&[("summary", true)]);
        let mut response = request.send().await?.error_for_status()?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            if body.len() + chunk.len() > SCRAPE_BYTES_MAX {
                return Err(ScrapeError::TooLarge);
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }
}
