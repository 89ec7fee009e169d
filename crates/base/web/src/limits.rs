//! Limits of the HTTP servers and their logins.

use std::time::Duration;

/// A session ends after this time without a request.
pub(crate) const SESSION_IDLE_MAX: Duration = Duration::from_mins(30);
/// A session ends after this time, however busy it is.
pub(crate) const SESSION_LIFETIME: Duration = Duration::from_hours(12);
/// The longest life of a token.
pub const TOKEN_LIFETIME_MAX: Duration = Duration::from_hours(30 * 24);
/// Sessions of one user, and tokens of one user. One more ends the one that was unused the longest.
pub(crate) const SESSIONS_PER_USER_MAX: usize = 32;
/// Sessions and tokens of all users.
pub(crate) const SESSIONS_MAX: usize = 16_384;
/// How often a long response checks that its login is still valid.
pub(crate) const SESSION_CHECK: Duration = Duration::from_secs(1);

/// Bytes of an `Authorization` header. An identity provider's token may list many groups.
pub(crate) const AUTHORIZATION_BYTES_MAX: usize = 16 * 1024;
/// Bytes of a user name.
pub(crate) const USER_BYTES_MAX: usize = 512;
/// Bytes of a body that the server reads from a peer without a login.
pub(crate) const ANONYMOUS_BODY_BYTES_MAX: usize = 16 * 1024;
/// The lowest average rate of an upload. It gets the grace period in addition to the time that this rate allows.
pub(crate) const UPLOAD_BYTES_PER_SECOND_MIN: usize = 32 * 1024;
pub(crate) const UPLOAD_GRACE: Duration = Duration::from_secs(30);
/// Passwords that are checked at the same time. Each check takes milliseconds of CPU time.
pub(crate) const PASSWORD_CHECKS_MAX: usize = 2;
/// Accepted passwords in the cache.
pub(crate) const CACHED_PASSWORDS_MAX: usize = 4096;
/// How long an accepted password stays in the cache. A changed password is refused at once.
pub(crate) const CACHED_PASSWORD_TIME: Duration = Duration::from_mins(5);
/// The response to a failed login waits this long.
pub(crate) const FAILURE_DELAY: Duration = Duration::from_millis(100);

/// How long a request to an identity provider may take.
pub(crate) const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of a provider's response.
pub(crate) const PROVIDER_BYTES_MAX: usize = 1 << 20;
/// Bytes of a provider's text that an error quotes.
pub(crate) const QUOTED_BYTES_MAX: usize = 200;
/// Tokens with unknown keys cause at most one load of the keys in this time.
pub(crate) const KEY_LOAD_INTERVAL: Duration = Duration::from_secs(5);
/// The most that a provider's clock may be off, whatever the properties allow.
pub(crate) const CLOCK_SKEW_MAX: Duration = Duration::from_hours(1);
/// How far a provider's clock may be off for single sign-on.
pub(crate) const SIGN_ON_CLOCK_SKEW: Duration = Duration::from_mins(1);
/// How long a user may take at the provider's login page.
pub(crate) const SIGN_ON_TIME_MAX: Duration = Duration::from_mins(15);
/// How long single sign-on keeps a provider's endpoints and keys.
pub(crate) const DISCOVERY_LIFETIME: Duration = Duration::from_hours(1);
/// How long single sign-on waits before it asks for them again after a failure.
pub(crate) const DISCOVERY_RETRY: Duration = Duration::from_secs(1);
/// A provider's tokens whose first use is kept. Beyond that, their logins are audited again.
pub(crate) const AUDITED_TOKENS_MAX: usize = 16_384;

/// With logins, one other machine gets at most this many quarters of a server's connections.
pub(crate) const QUARTERS_PER_ADDRESS: usize = 1;
/// With logins, all other machines together get at most this many quarters. The rest is for the node's own products.
pub(crate) const QUARTERS_REMOTE: usize = 3;
/// How long a connection may take to log in while others wait for room.
pub(crate) const LOGIN_GRACE: Duration = Duration::from_millis(500);

/// Limits of one server. Request bodies take at most `connections_max * body_bytes_max` bytes together.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Open connections. More of them wait, or replace one that hasn't logged in.
    pub connections_max: usize,
    /// The size of a request's body.
    pub body_bytes_max: usize,
    /// How long a peer may take to finish the TLS handshake and send a request, and to accept the response. The handler's time doesn't count.
    pub timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 128,
            body_bytes_max: 2 << 20,
            timeout: Duration::from_secs(15),
        }
    }
}
/// A cluster stores the last use of a session only this often. So a session may end this much before [`SESSION_IDLE_MAX`].
pub(crate) const SESSION_RENEWAL: Duration = Duration::from_mins(2);
/// How long a node waits to hear of a session that it doesn't know.
pub(crate) const SESSION_SPREAD: Duration = Duration::from_millis(200);
