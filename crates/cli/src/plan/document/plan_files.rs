//! The `-f` and `--under` arguments of `apply` and `diff`: one plan from plans, tables and manifests.

use std::collections::{HashMap, HashSet};
use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::Args;
use indexmap::IndexMap;
use prost_reflect::{FieldDescriptor, MessageDescriptor};
use quorate_client::{Client, v1};
use quorate_codec::sha256::sha256;
use quorate_describe::escape;
use quorate_document::limits::FILE_MIB;
use quorate_document::problem::{Position, Problem, nothing_in_it};
use quorate_document::sheet::ColumnArgs;
use quorate_document::syntax;
use quorate_document::tree::{Documents, Node, Value};

use super::manifest::{HardLimit, Manifests};
use super::merge::{Places, canonical};
use super::read::{Encoder, expected};
use super::source_map::Mark;
use super::table::Row;
use super::{InFile as _, folder, kueue, ledger_view, manifest, merge, periods, table, unpruned};
use crate::call::failure::Failure;
use crate::render::output::descriptor;

/// Further notes of one file are only counted.
const MOST_NOTES: usize = 10;

#[derive(Debug, Args)]
pub(crate) struct PlanFiles {
    /// A plan (YAML or JSON), a CSV of scope, resource and limit, or manifests of ResourceQuotas or of Kueue's
    /// ClusterQueues and Cohorts, or a folder of these; '-' is standard input. Several are merged
    #[arg(short, long, value_name = "FILE", required = true)]
    file: Vec<PathBuf>,
    /// Also read the subfolders of a folder
    #[arg(short = 'R', long)]
    recursive: bool,
    /// The scope below which the namespaces and cohorts of manifests and the scopes of a CSV lie
    #[arg(long, value_name = "SCOPE")]
    under: Option<String>,
    /// In a cohort of Kueue with several GPU flavors, guarantee each flavor; for requests that name their flavor
    #[arg(long)]
    by_flavor: bool,
    /// In such a cohort, guarantee the sum of the flavors; for requests that name no flavor
    #[arg(long, conflicts_with = "by_flavor")]
    by_sum: bool,
    #[command(flatten)]
    columns: ColumnArgs,
}

/// A plan, and where its parts stand in the files.
#[derive(Debug)]
pub(crate) struct LoadedPlan {
    pub(crate) plan: v1::Plan,
    pub(crate) places: Places,
    /// A digest of the input, if it has tables or manifests: their plan depends on what the ledger has.
    pub(crate) source: Option<[u8; 32]>,
}

impl PlanFiles {
    /// Reads the files. Only for tables and manifests is the ledger asked what it has.
    pub(crate) async fn load(&self, client: &Client, prune: bool) -> Result<LoadedPlan, Failure> {
        let mut loader = Loader::new(self.under.as_deref())?;
        for name in
            self.columns.renamed.iter().flat_map(|(theirs, ours)| [theirs, ours]).chain(&self.columns.ignored)
        {
            loader.digest = sha256(&[&loader.digest, name.as_bytes()]);
        }
        if self.by_flavor {
            loader.digest = sha256(&[&loader.digest, b"--by-flavor"]);
        }
        let extensions = [&folder::DOCUMENTS[..], &folder::TABLES].concat();
        let search =
            folder::Search { extensions: &extensions, is_recursive: self.recursive, must_be_complete: prune };
        for path in &self.file {
            for file in folder::files(path, search)? {
                loader.file(&file, file != *path, &self.columns)?;
            }
        }
        self.columns.check_used(&loader.headings).map_err(Failure::Usage)?;
        kueue::report(&loader.kueue);
        let has_kueue = loader.kueue.iter().any(kueue::Object::has_quotas);
        if loader.encoder.documents == 0 && loader.hard_limits.is_empty() && !has_kueue {
            let names: Vec<_> = self.file.iter().map(|file| super::name_of(file)).collect();
            let problem =
                "there is no ResourceQuota in it with a limit to import, and no ClusterQueue with a quota";
            return Err(Position::default().problem(problem).in_file(&names.join(", ")));
        }
        // The rows of manifests come later, and have no column for a period.
        let of_tables = Rows { marks: loader.rows.marks.clone(), ..Rows::default() };
        if !loader.hard_limits.is_empty() {
            loader.add_hard_limits(ledger_view::resources(client).await?)?;
        }
        let gpus = match (self.by_flavor, self.by_sum) {
            (true, _) => Some(kueue::GpuGuarantee::Flavors),
            (_, true) => Some(kueue::GpuGuarantee::Sum),
            _ => None,
        };
        if has_kueue {
            loader.add_kueue(ledger_view::resources(client).await?, gpus)?;
        } else if gpus.is_some() {
            return Err(Failure::Usage(
                "--by-flavor and --by-sum are for the manifests of Kueue, so leave them out".to_owned(),
            ));
        }
        let Loader { encoder, rows, digest, under, .. } = loader;
        if self.under.is_some() && rows.is_empty() {
            let problem = "--under is for a CSV or for manifests: a plan names whole paths, so leave it out";
            return Err(Failure::Usage(problem.to_owned()));
        }
        let (plan, places) = merge::merge(encoder).map_err(|(file, problem)| problem.in_file(&file))?;
        let mut loaded = LoadedPlan { plan, places, source: (!rows.is_empty()).then_some(digest) };
        if !rows.is_empty() {
            ledger_view::complete(client, &mut loaded, &rows).await?;
        }
        if !of_tables.is_empty() {
            periods::note_missing(client, &loaded, &of_tables).await;
        }
        if prune {
            unpruned::note_all(client, &loaded, under.as_deref()).await;
        }
        Ok(loaded)
    }
}

/// Tells on standard error what was assumed or left out. Also for scripts: their logs should have it.
pub(crate) fn note(text: &str) {
    // There is nowhere to report that standard error is closed.
    drop(writeln!(std::io::stderr(), "note: {}", escape::line(text)));
}

/// What rows of tables and manifests have added to a plan.
#[derive(Debug, Default)]
pub(super) struct Rows {
    marks: Vec<Range<Mark>>,
    pub(super) scopes: HashSet<String>,
}

impl Rows {
    fn is_empty(&self) -> bool {
        self.marks.is_empty()
    }

    pub(super) fn contains(&self, mark: Mark) -> bool {
        self.marks.iter().any(|marks| marks.contains(&mark))
    }
}

struct Loader {
    under: Option<String>,
    plan: MessageDescriptor,
    scopes: FieldDescriptor,
    encoder: Encoder,
    rows: Rows,
    /// Of all tables.
    headings: Vec<String>,
    /// Of the options and the files so far.
    digest: [u8; 32],
    /// By file. They wait until the ledger's resources are known.
    hard_limits: Vec<(String, Vec<HardLimit>)>,
    /// Of all files, since a cohort's quota is the sum of its members'.
    kueue: Vec<kueue::Object>,
}

impl Loader {
    fn new(under: Option<&str>) -> Result<Self, Failure> {
        let under = under.map(canonical);
        if under.as_ref().is_some_and(|path| path.split('/').any(str::is_empty)) {
            return Err(Failure::Usage(
                "--under needs the path of a scope, such as acme/clusters/eu".to_owned(),
            ));
        }
        let plan = descriptor::<v1::Plan>()?;
        let scopes = plan.get_field_by_name("scopes").expect("a plan has scopes");
        let (encoder, rows) = (Encoder::default(), Rows::default());
        let digest = sha256(&[under.as_deref().unwrap_or_default().as_bytes()]);
        let (headings, hard_limits, kueue) = (Vec::new(), Vec::new(), Vec::new());
        Ok(Self { under, plan, scopes, encoder, rows, digest, headings, hard_limits, kueue })
    }

    fn file(&mut self, file: &Path, is_of_folder: bool, columns: &ColumnArgs) -> Result<(), Failure> {
        let (name, text) = (super::name_of(file), super::text_of(file, FILE_MIB)?);
        self.digest = sha256(&[&self.digest, text.as_bytes()]);
        let (is_table, mut notes) = (table::is_table(file, &text), Vec::new());
        self.encoder.map.enter_file(&name);
        let is_blank = |line: &str| line.starts_with('#') || ["", "---"].contains(&line);
        let read = match is_table {
            // Helm renders a disabled template so.
            false if is_of_folder && !text.is_empty() && text.lines().map(str::trim).all(is_blank) => {
                notes.push(nothing_in_it());
                Ok(())
            }
            true => table::read(&text, columns, &mut notes, |row| self.add_row(row))
                .map(|header| self.headings.extend(header)),
            false => self.documents(&name, &text, &mut notes),
        };
        for problem in notes.iter().take(MOST_NOTES) {
            note(&problem.in_file(&name).to_string());
        }
        if notes.len() > MOST_NOTES {
            note(&format!("{name}: {} more notes are not shown", notes.len() - MOST_NOTES));
        }
        read.map_err(|problem| problem.in_file(&name))
    }

    fn documents(&mut self, name: &str, text: &str, notes: &mut Vec<Problem>) -> Result<(), Problem> {
        let mut documents = Documents::new(syntax::any(text), text.len());
        let (mut manifests, mut first_object) = (Manifests::default(), None);
        let (plans, kinds) = (self.encoder.documents, manifest::kinds(text));
        while let Some(start) = documents.next_document()? {
            let kind = kinds.get(&start).map(String::as_str);
            documents.skips_deep = kind.is_some();
            if !documents.enter_mapping()? {
                return Err(expected("a plan with scopes, or a Kubernetes object", &documents.value()?));
            }
            match documents.next_key()? {
                Some(key) if kind.is_some() || manifest::is_object(&key.name) => {
                    first_object.get_or_insert(key.at);
                    manifests.document(&mut documents, key, kind)?;
                }
                key => self.encoder.document(&mut documents, &self.plan, key)?,
            }
        }
        let has_plan = self.encoder.documents > plans;
        let Some(at) = first_object else { return if has_plan { Ok(()) } else { Err(nothing_in_it()) } };
        manifests.finish();
        if !manifests.limits.is_empty() && self.under.is_none() {
            let problem = "Kubernetes manifests need --under SCOPE: each namespace becomes a scope below it";
            return Err(at.problem(problem));
        }
        notes.append(&mut manifests.notes);
        manifests.kueue.iter_mut().for_each(|object| object.file = name.to_owned());
        self.kueue.append(&mut manifests.kueue);
        if !manifests.limits.is_empty() {
            self.hard_limits.push((name.to_owned(), manifests.limits));
        }
        Ok(())
    }

    /// Each row is a document of its own, so that rows are merged like documents.
    fn add_row(&mut self, row: Row) -> Result<(), Problem> {
        let Row { at, scope, resource, policy } = row;
        let path = match (&self.under, scope.as_str()) {
            (Some(under), "") => under.clone(),
            (Some(under), _) => canonical(&format!("{under}/{scope}")),
            (None, _) => canonical(&scope),
        };
        let quota =
            [("resource", Node::from_text(at, &resource)), ("policy", Node::from_entries(at, policy))];
        let quotas = Node { at, value: Value::List([Node::from_entries(at, quota)].into()) };
        let scope = Node::from_entries(at, [("path", Node::from_text(at, &path)), ("quotas", quotas)]);
        let first = self.encoder.map.next_mark();
        self.encoder.documents += 1;
        self.encoder.top_level_item(&self.scopes, &scope).map_err(|mut problem| {
            problem.field = problem.field.rsplit('.').next().unwrap_or_default().to_owned();
            problem
        })?;
        let end = self.encoder.map.next_mark();
        match self.rows.marks.last_mut() {
            Some(marks) if marks.end == first => marks.end = end,
            _ => self.rows.marks.push(first..end),
        }
        if !self.rows.scopes.insert(path) {
            // The scope counts once.
            self.encoder.listed -= 1;
        }
        Ok(())
    }

    /// Kubernetes enforces every quota of a namespace, so the least limit holds.
    fn add_hard_limits(&mut self, resources: Vec<v1::Resource>) -> Result<(), Failure> {
        let resources: Vec<_> = resources.into_iter().chain(self.encoder.planned_resources()).collect();
        let others = resources.iter().filter(|known| known.kind() != v1::ResourceKind::Capacity);
        let uncounted: HashSet<_> = others.map(|known| known.name.clone()).collect();
        let mut units: HashMap<_, _> = resources.into_iter().map(|known| (known.name, known.unit)).collect();
        let files = std::mem::take(&mut self.hard_limits);
        let mut least: IndexMap<_, (&str, &HardLimit)> = IndexMap::new();
        for (file, limit) in
            files.iter().flat_map(|(file, limits)| limits.iter().map(move |limit| (file, limit)))
        {
            let resource = limit.resource(|name| units.contains_key(name));
            let entry = least.entry((limit.namespace.as_deref(), resource)).or_insert((file, limit));
            if limit.amount < entry.1.amount {
                *entry = (file, limit);
            }
        }
        for ((namespace, resource), (file, limit)) in least {
            self.encoder.map.enter_file(file);
            if uncounted.contains(resource) {
                let problem = format!(
                    "cannot import {resource}: in the ledger it is not a capacity, so no object would count against it; \
                     remove this limit from the manifest"
                );
                return Err(limit.at.problem(problem).in_file(file));
            }
            if !units.contains_key(resource) {
                let new = limit.new_resource();
                self.add_resource(limit.at, &new).map_err(|problem| problem.in_file(file))?;
                units.insert(new.name, new.unit);
            }
            let policy = vec![("limit", Node::from_text(limit.at, &limit.limit(&units[resource])))];
            let (scope, resource) = (namespace.unwrap_or_default().to_owned(), resource.to_owned());
            self.add_row(Row { at: limit.at, scope, resource, policy })
                .map_err(|problem| problem.in_file(file))?;
        }
        Ok(())
    }

    fn add_kueue(
        &mut self,
        known: Vec<v1::Resource>,
        gpus: Option<kueue::GpuGuarantee>,
    ) -> Result<(), Failure> {
        let hierarchy = kueue::Hierarchy::new(std::mem::take(&mut self.kueue))?;
        let known = known.into_iter().chain(self.encoder.planned_resources());
        let mut remarks = kueue::Remarks::default();
        for resource in kueue::resources(hierarchy.objects(), known, &mut remarks)? {
            if resource.is_new {
                let kueue::Object { file, at, .. } = resource.first;
                self.encoder.map.enter_file(file);
                self.add_resource(*at, &resource.target).map_err(|problem| problem.in_file(file))?;
            }
            for (file, row) in hierarchy.rows(&resource, gpus, &mut remarks)? {
                self.encoder.map.enter_file(file);
                self.add_row(row).map_err(|problem| problem.in_file(file))?;
            }
        }
        remarks.print();
        Ok(())
    }

    fn add_resource(&mut self, at: Position, resource: &v1::Resource) -> Result<(), Problem> {
        let (decimals, kind) = (resource.decimals.to_string(), resource.kind.to_string());
        let fields =
            [("name", &resource.name), ("unit", &resource.unit), ("decimals", &decimals), ("kind", &kind)];
        let node = Node::from_entries(at, fields.map(|(name, text)| (name, Node::from_text(at, text))));
        let resources = self.plan.get_field_by_name("resources").expect("a plan has resources");
        self.encoder.documents += 1;
        self.encoder.top_level_item(&resources, &node)
    }
}
