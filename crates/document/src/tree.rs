//! Events as trees, with aliases and merge keys resolved and the limits enforced.
//!
//! A large document is never one tree: its reader enters the top-level mapping and its lists, and takes one item at
//! a time.

use std::collections::{HashMap, HashSet, VecDeque};
use std::rc::Rc;

use super::limits;
use super::problem::{Position, Problem};
use super::syntax::{Anchor, Event, Events};

const MERGE_KEY: &str = "<<";

#[derive(Debug, Clone)]
pub struct Node {
    pub at: Position,
    pub value: Value,
}

/// Cheap to clone: an alias shares what its anchor has.
#[derive(Debug, Clone)]
pub enum Value {
    Null,
    Text(Rc<str>),
    List(Rc<[Node]>),
    Mapping(Rc<[(Key, Node)]>),
}

#[derive(Debug, Clone)]
pub struct Key {
    pub at: Position,
    pub name: Rc<str>,
}

impl Node {
    pub fn from_text(at: Position, text: &str) -> Self {
        Self { at, value: Value::Text(text.into()) }
    }

    pub fn from_entries<'a>(at: Position, entries: impl IntoIterator<Item = (&'a str, Self)>) -> Self {
        let entries = entries.into_iter().map(|(name, node)| (Key { at, name: name.into() }, node));
        Self { at, value: Value::Mapping(entries.collect()) }
    }

    pub fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// What a mapping has under a key, unless that is null.
    pub fn get(&self, name: &str) -> Option<&Self> {
        let Value::Mapping(entries) = &self.value else { return None };
        let (_, node) = entries.iter().find(|(key, _)| &*key.name == name)?;
        (!matches!(node.value, Value::Null)).then_some(node)
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Size {
    values: usize,
    bytes: usize,
    depth: usize,
}

/// The state of a top-level mapping that is read entry by entry.
#[derive(Default)]
struct Entered {
    keys: HashSet<Rc<str>>,
    merged: VecDeque<(Key, Node)>,
    is_at_end: bool,
    /// The value of the merged key that was returned last.
    value: Option<Node>,
}

/// The documents of a file.
pub struct Documents<'a> {
    events: Events<'a>,
    peeked: Option<(Event, Position)>,
    anchors: HashMap<Anchor, (Node, Size)>,
    anchored: Size,
    aliased: Size,
    most_aliased: usize,
    /// The tree that is being built.
    item: Size,
    entered: Entered,
    /// Whether deep values are read as null: no limit of a Kubernetes object is there, but the schema of a CRD is.
    pub skips_deep: bool,
}

impl<'a> Documents<'a> {
    pub fn new(events: Events<'a>, file_bytes: usize) -> Self {
        Self {
            events,
            peeked: None,
            anchors: HashMap::new(),
            anchored: Size::default(),
            aliased: Size::default(),
            most_aliased: limits::aliased_values(file_bytes),
            item: Size::default(),
            entered: Entered::default(),
            skips_deep: false,
        }
    }

    fn peek(&mut self) -> Result<Option<&(Event, Position)>, Problem> {
        if self.peeked.is_none() {
            self.peeked = self.events.next().transpose()?;
        }
        Ok(self.peeked.as_ref())
    }

    fn take(&mut self) -> Result<(Event, Position), Problem> {
        self.peek()?;
        self.peeked.take().ok_or_else(|| Position::default().problem("it ends too early"))
    }

    fn take_if(&mut self, is_wanted: impl FnOnce(&Event) -> bool) -> Result<bool, Problem> {
        self.peek()?;
        Ok(self.peeked.take_if(|(event, _)| is_wanted(event)).is_some())
    }

    /// Where the next document that is not empty begins.
    pub fn next_document(&mut self) -> Result<Option<Position>, Problem> {
        while self
            .take_if(|event| matches!(event, Event::Scalar { text, is_plain: true, .. } if is_null(text)))?
        {
        }
        Ok(self.peek()?.map(|(_, at)| *at))
    }

    /// Enters the document if it is a mapping.
    pub fn enter_mapping(&mut self) -> Result<bool, Problem> {
        self.entered = Entered::default();
        self.take_if(|event| matches!(event, Event::MappingStart(_)))
    }

    /// The next key of the entered mapping. Its value must be read next.
    pub fn next_key(&mut self) -> Result<Option<Key>, Problem> {
        while !self.entered.is_at_end {
            if self.take_if(|event| matches!(event, Event::End))? {
                self.entered.is_at_end = true;
            } else if self.take_if(is_merge_key)? {
                let source = self.value()?;
                self.entered.merged.extend(merged_entries(&source)?);
            } else {
                let key = key(self.value()?)?;
                if self.entered.keys.len() + self.entered.merged.len() > limits::ITEM_VALUES {
                    return Err(limits::item_too_large(key.at));
                }
                self.entered.keys.insert(key.name.clone());
                return Ok(Some(key));
            }
        }
        while let Some((key, value)) = self.entered.merged.pop_front() {
            if self.entered.keys.insert(key.name.clone()) {
                self.entered.value = Some(value);
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    /// Enters the next value if it is a list that no alias can refer to.
    pub fn enter_list(&mut self) -> Result<bool, Problem> {
        Ok(self.entered.value.is_none() && self.take_if(|event| matches!(event, Event::ListStart(0)))?)
    }

    /// The next item of the entered list.
    pub fn next_item(&mut self) -> Result<Option<Node>, Problem> {
        if self.take_if(|event| matches!(event, Event::End))? { Ok(None) } else { self.value().map(Some) }
    }

    /// Hands out the items of the next value one by one. Returns the value instead if it is no list.
    pub fn each_item(
        &mut self,
        mut take: impl FnMut(&Node) -> Result<(), Problem>,
    ) -> Result<Option<Node>, Problem> {
        if self.enter_list()? {
            let mut index = 0;
            while let Some(item) = self.next_item().map_err(|problem| problem.at_index(index))? {
                take(&item).map_err(|problem| problem.at_index(index))?;
                index += 1;
            }
            return Ok(None);
        }
        let node = self.value()?;
        let Value::List(items) = &node.value else { return Ok(Some(node)) };
        for (index, item) in items.iter().enumerate() {
            take(item).map_err(|problem| problem.at_index(index))?;
        }
        Ok(None)
    }

    /// Whether an anchor has been read on this line or a later one.
    pub fn has_anchor_from(&self, at: Position) -> bool {
        self.anchors.values().any(|(node, _)| node.at.line >= at.line)
    }

    /// The next value, whole.
    pub fn value(&mut self) -> Result<Node, Problem> {
        if let Some(value) = self.entered.value.take() {
            return Ok(value);
        }
        self.item = Size::default();
        self.node(0)
    }

    fn node(&mut self, depth: usize) -> Result<Node, Problem> {
        let (event, at) = self.take()?;
        let before = self.item;
        self.item.depth = depth;
        self.grow(Size { values: 1, bytes: 0, depth }, at)?;
        let (value, anchor) = match event {
            Event::Scalar { text, is_plain, anchor } => {
                self.grow(Size { values: 0, bytes: text.len(), depth }, at)?;
                (if is_plain && is_null(&text) { Value::Null } else { Value::Text(text.into()) }, anchor)
            }
            Event::ListStart(anchor) | Event::MappingStart(anchor)
                if self.skips_deep && depth >= limits::DEPTH / 2 =>
            {
                self.skip_to_end()?;
                (Value::Null, anchor)
            }
            Event::ListStart(anchor) => {
                let mut items = Vec::new();
                while !self.take_if(|event| matches!(event, Event::End))? {
                    items.push(self.node(depth + 1)?);
                }
                (Value::List(items.into()), anchor)
            }
            Event::MappingStart(anchor) => (self.mapping(depth + 1)?, anchor),
            Event::Alias(anchor) => (self.alias(anchor, depth, at)?, 0),
            Event::End => return Err(at.problem("a value is missing")),
        };
        let node = Node { at, value };
        if anchor != 0 {
            let (values, bytes) = (self.item.values - before.values, self.item.bytes - before.bytes);
            self.keep(anchor, &node, Size { values, bytes, depth: self.item.depth - depth })?;
        }
        self.item.depth = self.item.depth.max(before.depth);
        Ok(node)
    }

    fn skip_to_end(&mut self) -> Result<(), Problem> {
        let mut open = 1;
        while open > 0 {
            match self.take()? {
                (_, at) if open > limits::SKIPPED_DEPTH => return Err(limits::too_deep(at)),
                (Event::ListStart(_) | Event::MappingStart(_), _) => open += 1,
                (Event::End, _) => open -= 1,
                (Event::Scalar { .. } | Event::Alias(_), _) => {}
            }
        }
        Ok(())
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, Problem> {
        let (mut entries, mut merged) = (Vec::new(), Vec::new());
        while !self.take_if(|event| matches!(event, Event::End))? {
            if self.take_if(is_merge_key)? {
                merged.extend(merged_entries(&self.node(depth)?)?);
            } else {
                entries.push((key(self.node(depth)?)?, self.node(depth)?));
            }
        }
        if !merged.is_empty() {
            // Its own keys win, and then the earlier of the merged ones.
            let mut keys: HashSet<_> = entries.iter().map(|(key, _)| key.name.clone()).collect();
            entries.extend(merged.into_iter().filter(|(key, _)| keys.insert(key.name.clone())));
        }
        Ok(Value::Mapping(entries.into()))
    }

    fn grow(&mut self, by: Size, at: Position) -> Result<(), Problem> {
        self.item.values += by.values;
        self.item.bytes += by.bytes;
        self.item.depth = self.item.depth.max(by.depth);
        if by.depth >= limits::DEPTH {
            return Err(limits::too_deep(at));
        }
        if self.item.values > limits::ITEM_VALUES || self.item.bytes > limits::ITEM_BYTES {
            return Err(limits::item_too_large(at));
        }
        Ok(())
    }

    fn keep(&mut self, anchor: Anchor, node: &Node, size: Size) -> Result<(), Problem> {
        self.anchored.values += size.values;
        self.anchored.bytes += size.bytes;
        if self.anchored.values > limits::ANCHORED_VALUES || self.anchored.bytes > limits::ALIASED_BYTES {
            let (values, mib) = (limits::ANCHORED_VALUES, limits::ALIASED_BYTES >> 20);
            return Err(node.at.problem(format!(
                "anchors and their aliases hold more than the limit of {values} values or {mib} MiB: use fewer"
            )));
        }
        self.anchors.insert(anchor, (node.clone(), size));
        Ok(())
    }

    fn alias(&mut self, anchor: Anchor, depth: usize, at: Position) -> Result<Value, Problem> {
        let Some((node, size)) = self.anchors.get(&anchor).cloned() else {
            return Err(at.problem("the alias refers to something that contains it"));
        };
        self.aliased.values += size.values;
        self.aliased.bytes += size.bytes;
        let (most, mib) = (self.most_aliased, limits::ALIASED_BYTES >> 20);
        let problem = || {
            at.problem(format!(
                "aliases expand to more than the limit of {most} values or {mib} MiB for this file: use a template"
            ))
        };
        if self.aliased.values > most || self.aliased.bytes > limits::ALIASED_BYTES {
            return Err(problem());
        }
        self.grow(Size { depth: depth + size.depth, ..size }, at)
            .map_err(|large| at.problem(format!("with its aliases expanded, {}", large.text)))?;
        Ok(node.value)
    }
}

fn is_null(plain: &str) -> bool {
    matches!(plain, "" | "~" | "null" | "Null" | "NULL")
}

fn is_merge_key(event: &Event) -> bool {
    matches!(event, Event::Scalar { text, is_plain: true, .. } if text == MERGE_KEY)
}

fn key(node: Node) -> Result<Key, Problem> {
    match node.value {
        Value::Text(name) => Ok(Key { at: node.at, name }),
        Value::Null => Err(node.at.problem("a key is missing or null: put it in quotes")),
        Value::List(_) | Value::Mapping(_) => Err(node.at.problem("a key must be text")),
    }
}

/// What `<<` brings: the entries of a mapping, or of a list of them.
fn merged_entries(source: &Node) -> Result<Vec<(Key, Node)>, Problem> {
    let sources = match &source.value {
        Value::List(items) => items,
        _ => std::slice::from_ref(source),
    };
    let mut merged = Vec::new();
    for source in sources {
        let Value::Mapping(entries) = &source.value else {
            return Err(source.at.problem("the merge key << takes a mapping or a list of mappings"));
        };
        let mut keys = HashSet::new();
        if let Some((key, _)) = entries.iter().find(|(key, _)| !keys.insert(&key.name)) {
            return Err(key.at.problem("is given twice").under(&key.name));
        }
        merged.extend(entries.iter().cloned());
    }
    Ok(merged)
}
