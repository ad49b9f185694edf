//! Sends plain-text e-mail, on a connection for each message.

use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::Error;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, Tls, TlsParameters};
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor};
use quorate_config::channels::{ChannelSettings, SmtpTls};

use super::message::Message;
use super::transport::SendError;

pub(super) struct Mailer {
    transport: AsyncSmtpTransport<Tokio1Executor>,
    from: Mailbox,
    to: Vec<Mailbox>,
}

impl Mailer {
    pub(super) fn new(settings: &ChannelSettings, ca: Option<&[u8]>) -> Result<Self, String> {
        let (host, port) = settings.server().ok_or("server is missing")?;
        let tls = match settings.tls.unwrap_or_default() {
            SmtpTls::StartTls => Tls::Required(tls_parameters(host, ca)?),
            SmtpTls::Implicit => Tls::Wrapper(tls_parameters(host, ca)?),
            SmtpTls::Off => Tls::None,
        };
        // The other builders take no CA. The whole attempt has one timeout.
        let mut builder =
            AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host).port(port).tls(tls).timeout(None);
        if let Some((username, password)) = settings.username.clone().zip(settings.reveal("password")?) {
            builder = builder.credentials(Credentials::new(username, password));
        }
        Ok(Self {
            transport: builder.build(),
            from: mailbox("from", &settings.from)?,
            to: settings.to.iter().map(|to| mailbox("to", to)).collect::<Result<_, _>>()?,
        })
    }

    pub(super) async fn send(&self, message: Message<'_>) -> Result<(), SendError> {
        let mail =
            self.compose(message).map_err(|error| SendError::new(format!("compose the e-mail: {error}")))?;
        self.transport.send(mail).await.map(drop).map_err(|error| failure(&error))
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
        for to in &self.to {
            mail = mail.to(to.clone());
        }
        mail.body(message.text())
    }
}

fn mailbox(key: &str, text: &str) -> Result<Mailbox, String> {
    text.parse().map_err(|_| format!("{key} has {text:?}, which is no e-mail address"))
}

fn tls_parameters(host: &str, ca: Option<&[u8]>) -> Result<TlsParameters, String> {
    let mut builder = TlsParameters::builder(host.to_owned());
    if let Some(pem) = ca {
        builder = builder
            .add_root_certificate(Certificate::from_pem(pem).map_err(|_| "ca is no certificate in PEM")?);
    }
    builder.build_rustls().map_err(|error| error.to_string())
}

fn failure(error: &Error) -> SendError {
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
