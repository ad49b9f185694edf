//! Manual pages, generated from the definition of the command line.

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Args;
use clap_mangen::Man;

use crate::call::failure::Failure;
use crate::render::output::Output;

#[derive(Debug, Args)]
pub struct ManArgs {
    /// Write a page for every subcommand into this directory instead, such as quorate-quota-set.1
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl ManArgs {
    pub(crate) fn run(&self, program: clap::Command, output: &mut Output) -> Result<(), Failure> {
        let mut program = program.disable_help_subcommand(true);
        // Gives each verb its full name and the global options.
        program.build();
        match &self.dir {
            None => output.raw(&render(&page(&program))?)?,
            Some(dir) => write_pages(&program, dir)
                .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", dir.display())))?,
        }
        Ok(())
    }
}

fn page(command: &clap::Command) -> Man {
    // No date, so that a build is reproducible. Left empty, the fields after it would move up by one.
    Man::new(command.clone())
        .date("\"\"")
        .source(concat!("quorate ", env!("CARGO_PKG_VERSION")))
        .manual("Quorate Manual")
}

fn render(page: &Man) -> io::Result<Vec<u8>> {
    let mut roff = Vec::new();
    page.render(&mut roff)?;
    Ok(roff)
}

fn write_pages(command: &clap::Command, dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    page(command).generate_to(dir)?;
    command.get_subcommands().filter(|verb| !verb.is_hide_set()).try_for_each(|verb| write_pages(verb, dir))
}
