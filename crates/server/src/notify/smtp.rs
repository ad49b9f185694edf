//! Sends plain-text e-mail, on a connection for each message.
//!
//! It drives the SMTP transaction itself, because lettre's transport does not tell which recipients were refused.

use lettre::Address;
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::Error;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, Certificate, TlsParameters};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::{ClientId, MailBodyParameter, MailParameter};
use quorate_config::backup::is_label;
use quorate_config::channels::{ChannelSettings, SmtpTls};
use quorate_ledger::{Path, State};

use super::message::Message;
use super::transport::SendError;

pub(super) struct Mailer {
    server: (String, u16),
    tls: Option<TlsParameters>,
    is_tls_implicit: bool,
    hello: ClientId,
    credentials: Option<Credentials>,
    from: Mailbox,
    to: Vec<Mailbox>,
    to_label: Option<String>,
    to_domains: Vec<String>,
}

/// A mail that the server has not taken for some recipients.
pub(super) struct Remainder {
    pub(super) mail: Vec<u8>,
    /// Each with its reply code.
    pub(super) refused: Vec<(Address, u16)>,
}

pub(super) fn recipients(refused: &[(Address, u16)]) -> String {
    let each = refused.iter().map(|(address, code)| format!("{address} (SMTP {code})"));
    each.collect::<Vec<_>>().join(", ")
}

impl Mailer {
    pub(super) fn new(settings: &ChannelSettings, ca: Option<&[u8]>) -> Result<Self, String> {
        let (host, port) = settings.server().ok_or("server is missing")?;
        let host_name = || hostname::get().ok()?.into_string().ok().filter(|name| is_label(name));
        let login = settings.username.clone().zip(settings.reveal("password")?);
        Ok(Self {
            server: (host.to_owned(), port),
            tls: (settings.tls != Some(SmtpTls::Off)).then(|| tls_parameters(host, ca)).transpose()?,
            is_tls_implicit: settings.tls == Some(SmtpTls::Implicit),
            hello: settings.hello_name.clone().or_else(host_name).map(ClientId::Domain).unwrap_or_default(),
            credentials: login.map(|(username, password)| Credentials::new(username, password)),
            from: mailbox("from", &settings.from)?,
            to: settings.to.iter().map(|to| mailbox("to", to)).collect::<Result<_, _>>()?,
            to_label: settings.to_label.clone(),
            to_domains: settings.to_domains.clone(),
        })
    }

    /// Whether each scope gets its own mail.
    pub(super) fn is_personal(&self) -> bool {
        self.to_label.is_some()
    }

    /// The address in a scope's label, or else the scope's name, if its domain is allowed.
    pub(super) fn address_of(&self, state: &State, scope: &str) -> Option<Address> {
        let (label, scope) = (self.to_label.as_ref()?, state.scope_at(&Path::parse(scope).ok()?)?);
        let address: Address = scope.labels.get(label).or(scope.path.segments().last())?.parse().ok()?;
        // A mail server may route `user%other.com@example.com` or a quoted name to the other domain.
        let is_local = !address.user().contains(['%', '!', '@', '"']);
        let is_allowed = self.to_domains.iter().any(|domain| domain.eq_ignore_ascii_case(address.domain()));
        (is_local && is_allowed).then_some(address)
    }

    /// Succeeds if the server takes the message for at least one recipient.
    pub(super) async fn send(&self, message: Message<'_>) -> Result<Option<Remainder>, SendError> {
        let is_personal = message.0[0].recipient.is_some();
        let mail =
            self.compose(message).map_err(|error| SendError::new(format!("compose the e-mail: {error}")))?;
        let (to, mail) = (mail.envelope().to(), mail.formatted());
        let remainder = Remainder { refused: self.submit(to, &mail).await?, mail };
        // One user's full or closed mailbox must not hold up the mail of the others.
        let is_deferred = is_personal && remainder.refused.iter().all(|(_, code)| *code < 500);
        if remainder.refused.len() == to.len() && !is_deferred {
            let problem = format!("every recipient is refused: {}", recipients(&remainder.refused));
            return Err(SendError { is_refusal: is_personal, ..SendError::new(problem) });
        }
        Ok((!remainder.refused.is_empty()).then_some(remainder))
    }

    /// Returns the recipients that were refused. The caller sets the timeout.
    pub(super) async fn submit(&self, to: &[Address], mail: &[u8]) -> Result<Vec<(Address, u16)>, SendError> {
        let mut connection = Box::pin(self.connect()).await?;
        let refused = self.transact(&mut connection, to, mail).await;
        // It sends QUIT, whose failure changes nothing.
        connection.abort().await;
        refused
    }

    async fn connect(&self) -> Result<AsyncSmtpConnection, Error> {
        let implicit = self.tls.clone().filter(|_| self.is_tls_implicit);
        let mut connection =
            AsyncSmtpConnection::connect_tokio1(self.server.clone(), None, &self.hello, implicit, None)
                .await?;
        if let Some(tls) = self.tls.clone().filter(|_| !self.is_tls_implicit) {
            connection.starttls(tls, &self.hello).await?;
        }
        if let Some(credentials) = &self.credentials {
            connection.auth(DEFAULT_MECHANISMS, credentials).await?;
        }
        Ok(connection)
    }

    async fn transact(
        &self,
        connection: &mut AsyncSmtpConnection,
        to: &[Address],
        mail: &[u8],
    ) -> Result<Vec<(Address, u16)>, SendError> {
        let is_ascii = to.iter().chain([&self.from.email]).all(|address| address.to_string().is_ascii());
        let mut options = Vec::from_iter((!is_ascii).then_some(MailParameter::SmtpUtfEight));
        options.extend((!mail.is_ascii()).then_some(MailParameter::Body(MailBodyParameter::EightBitMime)));
        connection.command(Mail::new(Some(self.from.email.clone()), options)).await?;
        let mut refused = Vec::new();
        for address in to {
            if let Err(error) = connection.command(Rcpt::new(address.clone(), Vec::new())).await {
                refused.push((address.clone(), error.status().map(u16::from).ok_or(error)?));
            }
        }
        let is_done = refused.len() == to.len()
            || (connection.command(Data).await?.has_code(354)
                && connection.message(mail).await?.has_code(250));
        if is_done { Ok(refused) } else { Err(SendError::new("the server's answer to DATA is not SMTP")) }
    }

    fn compose(&self, message: Message<'_>) -> Result<lettre::Message, lettre::error::Error> {
        // RFC 3834: no out-of-office replies.
        let automatic =
            HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned());
        let mut mail = lettre::Message::builder()
            .from(self.from.clone())
            .subject(message.subject())
            .message_id(Some(format!("<{}@{}>", message.id(), self.from.email.domain())))
            .raw_header(automatic)
            .header(ContentType::TEXT_PLAIN);
        let own = message.0[0].recipient.clone();
        for to in own.map_or_else(|| self.to.clone(), |address| vec![address.into()]) {
            mail = mail.to(to);
        }
        mail.body(message.text())
    }
}

fn mailbox(key: &str, text: &str) -> Result<Mailbox, String> {
    text.parse().map_err(|_| format!("{key} has {text:?}, which is not an e-mail address"))
}

fn tls_parameters(host: &str, ca: Option<&[u8]>) -> Result<TlsParameters, String> {
    let mut builder = TlsParameters::builder(host.to_owned());
    if let Some(pem) = ca {
        builder = builder
            .add_root_certificate(Certificate::from_pem(pem).map_err(|_| "ca is not a certificate in PEM")?);
    }
    builder.build_rustls().map_err(|error| error.to_string())
}

impl From<Error> for SendError {
    fn from(error: Error) -> Self {
        match error.status().map(u16::from) {
            Some(535) => SendError::new("SMTP 535: the username or password is refused"),
            // Content filters answer with any of these.
            Some(code) => SendError {
                is_refusal: matches!(code, 550 | 552 | 554),
                ..SendError::new(format!("SMTP {code}"))
            },
            None if error.is_response() => SendError::new("the answer is not SMTP; check server and tls"),
            None => SendError::new(error.to_string()),
        }
    }
}
