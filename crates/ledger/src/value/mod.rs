//! Values: exact amounts, names, labels, calendars and bounds; cluster versions and their rules.

mod amount;
mod bounds;
mod calendar;
mod labels;
mod malformed;
mod name;
mod rising;
pub mod rules;
mod settings;
mod text;
pub mod version;

pub use self::amount::*;
pub use self::bounds::*;
pub use self::calendar::*;
pub use self::labels::*;
pub use self::malformed::*;
pub use self::name::*;
pub(crate) use self::rising::*;
pub use self::settings::*;
pub use self::text::*;
