//! The verbs of resources: the catalogue.
//!
//! Knows nothing of quotas.

use clap::{Args, Subcommand, ValueEnum};
use quorate_client::{Client, v1};

use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, Told, was_unchanged};
use crate::call::read::ReadArgs;
use crate::render::output::{name_warnings, table};

#[derive(Debug, Subcommand)]
pub enum ResourceCommand {
    /// Add a resource to the catalogue
    Register(RegisterArgs),
    /// Raise the decimals of a resource; no amount changes its value
    Update(UpdateResourceArgs),
    /// Remove a resource that no quota, template or hold refers to and of which nothing is used
    Delete(DeleteResourceArgs),
    /// Show the catalogue
    List(ListResourcesArgs),
}

#[derive(Debug, Args)]
pub struct ListResourcesArgs {
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct RegisterArgs {
    /// Such as memory_gb or nvidia.com/gpu: without white space, ':' and '='
    name: String,
    /// What one unit is: GB, MiB, bytes, USD. Amounts such as 3Gi are converted into it
    #[arg(long)]
    unit: String,
    /// Digits allowed after the decimal point
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=18))]
    decimals: u32,
    /// Whether use comes back
    #[arg(long, value_enum, default_value_t = Kind::Capacity)]
    kind: Kind,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct UpdateResourceArgs {
    /// As in `quorate resource list`
    name: String,
    /// Digits allowed after the decimal point; never fewer than before
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=18))]
    decimals: u32,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct DeleteResourceArgs {
    /// As in `quorate resource list`
    name: String,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Kind {
    /// Given back on release: GPUs, memory
    Capacity,
    /// Consumed on commit and not given back: money, GPU hours
    Budget,
}

impl ResourceCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Register(RegisterArgs { preview, .. })
            | Self::Update(UpdateResourceArgs { preview, .. })
            | Self::Delete(DeleteResourceArgs { preview, .. }) => !preview.is_wanted(),
            Self::List(_) => false,
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Register(arguments) => arguments.run(context).await,
            Self::Update(arguments) => arguments.run(context).await,
            Self::Delete(arguments) => arguments.run(context).await,
            Self::List(arguments) => arguments.run(context).await,
        }
    }
}

impl ListResourcesArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let client = &self.read.client(context);
        let page = |size, token: String| async move { client.list_resources(size, &token).await };
        let response = self.extent.collect(page).await?;
        context
            .output
            .show(&response, |response| self.read.told(&resources(&response.resources), response.revision))?;
        context.output.note_cut(self.extent.cut(&response));
        Ok(())
    }
}

impl RegisterArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let kind = match self.kind {
            Kind::Capacity => v1::ResourceKind::Capacity,
            Kind::Budget => v1::ResourceKind::Budget,
        };
        let Self { name, unit, decimals, preview, .. } = self;
        let message = v1::RegisterResourceRequest {
            resource: Some(v1::Resource { name: name.clone(), unit, decimals, kind: kind.into() }),
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::register_resource).await?;
        context.output.show(&response, |response| {
            let told = Told::from(response);
            let sentence = preview.sentence(&format!("registered: resource {name}"), &told);
            format!("{}{}", sentence.trim_end(), name_warnings(&response.name_warnings))
        })?;
        Ok(())
    }
}

impl UpdateResourceArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { name, decimals, preview } = self;
        let done = format!("updated: resource {name} has {decimals} decimals");
        let message = v1::UpdateResourceRequest {
            resource: name,
            decimals,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::update_resource).await?;
        let unchanged = was_unchanged(context, preview, response.revision).await;
        context
            .output
            .show(&response, |response| preview.sentence(&done, &Told { unchanged, ..response.into() }))?;
        Ok(())
    }
}

impl DeleteResourceArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { name, preview } = self;
        let done = format!("deleted: resource {name}");
        let message = v1::DeleteResourceRequest {
            resource: name,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::delete_resource).await?;
        context.output.show(&response, |response| preview.sentence(&done, &Told::from(response)))?;
        Ok(())
    }
}

fn resources(resources: &[v1::Resource]) -> String {
    let row = |resource: &v1::Resource| {
        let kind = match resource.kind() {
            v1::ResourceKind::Unspecified => "-",
            v1::ResourceKind::Capacity => "capacity",
            v1::ResourceKind::Budget => "budget",
        };
        vec![resource.name.clone(), resource.unit.clone(), resource.decimals.to_string(), kind.to_owned()]
    };
    table(&["resource", "unit", "#decimals", "kind"], resources.iter().map(row))
}
