//! The verbs of bookings.

use clap::{Args, Subcommand, ValueEnum};
use quorate_client::{Client, v1};
use quorate_describe::span_text;

use crate::args::times::{Moment, span};
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, Told, show_change};
use crate::call::read::ReadArgs;
use crate::render::charge::lines_text;
use crate::render::hold::{ids_text, window_text};
use crate::render::output::{fields, table, text_or_dash};

#[derive(Debug, Subcommand)]
pub enum BookingCommand {
    /// Guarantee capacity for a window of time
    Create(CreateBookingArgs),
    /// Show the bookings that have not ended
    List(ListBookingsArgs),
    /// Show one booking with its windows and what is drawn
    Get {
        /// Its number
        booking: u64,
        #[command(flatten)]
        read: ReadArgs,
    },
    /// Move the end of a booking's next window to a later time, with the holds that end with it
    Extend(ExtendBookingArgs),
    /// End a booking with all its windows; holds that drew on it stay
    Cancel(CancelBookingArgs),
}

#[derive(Debug, Args)]
pub struct CancelBookingArgs {
    /// Its number
    booking: u64,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct ExtendBookingArgs {
    /// Its number
    booking: u64,
    /// The new end: 2026-11-21T12:00:00Z, 2026-11-21, or from now like +2h
    #[arg(long, value_name = "TIME")]
    until: Moment,
    #[command(flatten)]
    preview: Preview,
}

const HELP: &str = "\
Draw on it with `quorate reserve --booking ID`. Exit codes: 0 booked, 3 not available or locked.";

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct CreateBookingArgs {
    /// SCOPE:RESOURCE=AMOUNT of a capacity
    #[arg(required = true, value_name = "LINE", value_parser = values::hold_line)]
    lines: Vec<v1::HoldAmount>,
    /// When it begins: 2026-11-21T12:00:00Z, 2026-11-21, or from now like +2h [default: at once]
    #[arg(long, value_name = "TIME")]
    from: Option<Moment>,
    /// When it ends
    #[arg(long, value_name = "TIME")]
    until: Moment,
    /// What it is for
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    purpose: String,
    /// Cancel a window that is still unused after this long, such as 15m [default: never]
    #[arg(long, value_name = "DURATION", value_parser = span)]
    lapse_after: Option<u64>,
    /// Repeat the window at the same local time
    #[arg(long, value_enum, requires = "count")]
    repeat: Option<Repeat>,
    /// How many windows there are in all, 2 to 366
    #[arg(long, value_name = "N", requires = "repeat")]
    count: Option<u32>,
    /// The time zone of the local time, such as Asia/Tokyo [default: UTC]
    #[arg(long, value_name = "ZONE", requires = "repeat")]
    tz: Option<String>,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Repeat {
    Daily,
    Weekly,
}

#[derive(Debug, Args)]
pub struct ListBookingsArgs {
    /// With a line at or below this scope [default: any]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// With a line of this resource
    #[arg(long, value_parser = values::wanted)]
    resource: Option<String>,
    /// With a window that ends after this time, such as 2026-11-21 or +2h
    #[arg(long, value_name = "TIME")]
    from: Option<Moment>,
    /// With a window that begins before this time
    #[arg(long, value_name = "TIME")]
    until: Option<Moment>,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

impl BookingCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Create(CreateBookingArgs { preview, .. })
            | Self::Extend(ExtendBookingArgs { preview, .. })
            | Self::Cancel(CancelBookingArgs { preview, .. }) => !preview.is_wanted(),
            Self::List(_) | Self::Get { .. } => false,
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Create(arguments) => arguments.run(context).await,
            Self::Extend(arguments) => arguments.run(context).await,
            Self::List(arguments) => arguments.run(context).await,
            Self::Get { booking: booking_id, read } => {
                let message = v1::GetBookingRequest { booking_id, ..Default::default() };
                let response = read.client(context).get_booking(message).await?;
                let text = response.booking.as_ref().map(details).unwrap_or_default();
                Ok(context.output.show(&response, |response| read.told(&text, response.revision))?)
            }
            Self::Cancel(CancelBookingArgs { booking: booking_id, preview }) => {
                let message = v1::CancelBookingRequest {
                    booking_id,
                    validate_only: preview.is_wanted(),
                    ..Default::default()
                };
                let response = context.send(message, Client::cancel_booking).await?;
                let done = format!("cancelled: booking {booking_id}");
                Ok(context
                    .output
                    .show(&response, |response| preview.sentence(&done, &Told::from(response)))?)
            }
        }
    }
}

impl CreateBookingArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { lines, from, until, purpose, lapse_after, repeat, count, tz, preview } = self;
        let (start_ms, end_ms) = (context.log_time_of(from).await?, context.log_time_of(Some(until)).await?);
        let mut what = lines_text(&lines);
        let repeat = match repeat {
            None => v1::Recurrence::Unspecified,
            Some(Repeat::Daily) => v1::Recurrence::Daily,
            Some(Repeat::Weekly) => v1::Recurrence::Weekly,
        };
        let message = v1::CreateBookingRequest {
            lines,
            start_ms,
            end_ms,
            start_from_now_ms: context.distance_of(from),
            end_from_now_ms: context.distance_of(Some(until)),
            purpose,
            lapse_after_ms: lapse_after.unwrap_or_default(),
            repeat: repeat.into(),
            count: count.unwrap_or_default(),
            tz: tz.unwrap_or_default(),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::create_booking).await?;
        // A note tells of a start that borrowers have delayed.
        if from.is_some() && !response.notes.iter().any(|note| note.starts_with("borrowers")) {
            what = format!("{what} from {}", context.time_text(from, start_ms, response.replayed));
        }
        let until = context.time_text(Some(until), end_ms, response.replayed);
        let times = count.map(|count| format!(", {count} times")).unwrap_or_default();
        let done = format!("booked: booking {}, {what} until {until}{times},", response.booking_id);
        Ok(context.output.show(&response, |response| preview.sentence(&done, &Told::from(response)))?)
    }
}

impl ExtendBookingArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { booking: booking_id, until, preview } = self;
        let end_ms = context.log_time_of(Some(until)).await?;
        let message = v1::ExtendBookingRequest {
            booking_id,
            end_ms,
            end_from_now_ms: context.distance_of(Some(until)),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::extend_booking).await?;
        let until = context.time_text(Some(until), end_ms, response.replayed);
        show_change(context, preview, &format!("extended: booking {booking_id} until {until}"), &response)
            .await
    }
}

impl ListBookingsArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { scope, resource, from, until, extent, read } = self;
        let now_ms = context.now_ms();
        let filters = &v1::ListBookingsRequest {
            scope: scope.unwrap_or_default(),
            resource: resource.unwrap_or_default(),
            from_ms: from.map_or(0, |time| time.ms(now_ms)),
            to_ms: until.map_or(0, |time| time.ms(now_ms).max(1)),
            ..Default::default()
        };
        let client = &read.client(context);
        let page = |page_size, page_token| {
            client.list_bookings(v1::ListBookingsRequest { page_size, page_token, ..filters.clone() })
        };
        let response = extent.collect(page).await?;
        let headers = ["#booking", "next window", "#windows", "lines", "actor", "purpose"];
        context.output.show(&response, |response| {
            read.told(&table(&headers, response.bookings.iter().map(row)), response.revision)
        })?;
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

fn line_text(line: &v1::BookingLine) -> String {
    format!("{}:{}={} ({} drawn)", line.scope, line.resource, line.amount, line.drawn)
}

fn row(booking: &v1::Booking) -> Vec<String> {
    vec![
        booking.booking_id.to_string(),
        booking.windows.first().map(window_text).unwrap_or_default(),
        booking.windows.len().to_string(),
        booking.lines.iter().map(line_text).collect::<Vec<_>>().join(" "),
        text_or_dash(&booking.actor),
        text_or_dash(&booking.purpose),
    ]
}

fn details(booking: &v1::Booking) -> String {
    let mut rows = vec![
        ("booking", booking.booking_id.to_string()),
        ("actor", text_or_dash(&booking.actor)),
        ("purpose", text_or_dash(&booking.purpose)),
        ("claimed", if booking.claimed { "yes" } else { "no" }.to_owned()),
        ("holds", text_or_dash(&ids_text(&booking.hold_ids))),
    ];
    rows.extend((booking.lapse_after_ms > 0).then(|| ("lapses after", span_text(booking.lapse_after_ms))));
    rows.extend(booking.lines.iter().map(|line| ("line", line_text(line))));
    rows.extend(booking.windows.iter().map(|window| ("window", window_text(window))));
    fields(&rows)
}
