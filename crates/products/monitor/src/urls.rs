//! Lists of URLs, as the options of services take them.

/// The URLs of a list with commas. A comma in a password or a path separates nothing.
pub fn split_urls(list: &str) -> Vec<&str> {
    let starts_url = |rest: &str| {
        let rest = rest.trim_start();
        rest.starts_with("http://") || rest.starts_with("https://")
    };
    let (mut urls, mut start) = (Vec::new(), 0);
    for (at, _) in list.match_indices(',') {
        if starts_url(&list[at + 1..]) {
            urls.push(list[start..at].trim());
            start = at + 1;
        }
    }
    urls.push(list[start..].trim());
    urls
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_comma_before_a_url_separates() {
        let found = super::split_urls("http://ann:a,b@one, https://two/x,y,http://three");
        let expected = ["http://ann:a,b@one", "https://two/x,y", "http://three"];
        assert_eq!(found, expected);
    }
}
