//! The definitions, imports and paths of a module, extracted from its syntax.
//!
//! Paths in the arguments of macros are found too, by their tokens. Not found are paths in strings,
//! such as those in attributes of derive macros, and methods, which are called by their name alone.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{TokenStream, TokenTree};
use syn::ext::IdentExt as _;
use syn::visit::{self, Visit};
use syn::{Attribute, Ident, Item, Meta, UseTree};

/// The names of a path, from the first.
pub(super) type Names = Vec<String>;

/// The content of a module, without its tests and its child modules.
#[derive(Default)]
pub(super) struct Content {
    /// Names defined here.
    pub(super) items: BTreeSet<String>,
    /// Imports, by local name.
    pub(super) imports: BTreeMap<String, Vec<Names>>,
    /// Modules imported by glob.
    pub(super) globs: Vec<Names>,
    /// The paths in the code.
    mentions: BTreeSet<Names>,
    /// Whether a macro stands where items do.
    pub(super) has_macros: bool,
}

impl Content {
    /// The content of a module with these items.
    pub(super) fn of(items: &[Item]) -> Content {
        let mut content = Content::default();
        for item in items {
            if let Some(name) = name(item) {
                content.items.insert(plain(name));
            }
            content.has_macros |= matches!(item, Item::Macro(item) if item.ident.is_none());
            if !matches!(item, Item::Mod(_)) {
                content.visit_item(item);
            }
        }
        content
    }

    /// All paths by which names of other modules are taken.
    pub(super) fn paths(&self) -> impl Iterator<Item = &Names> {
        self.imports.values().flatten().chain(&self.mentions)
    }

    /// Notes the imports of a `use` declaration below a prefix.
    fn import(&mut self, tree: &UseTree, mut prefix: Names) {
        match tree {
            UseTree::Path(path) => {
                prefix.push(plain(&path.ident));
                self.import(&path.tree, prefix);
            }
            UseTree::Name(name) if name.ident == "self" => {
                let local = prefix.last().cloned().unwrap_or_default();
                self.imports.entry(local).or_default().push(prefix);
            }
            UseTree::Name(name) => {
                prefix.push(plain(&name.ident));
                self.imports.entry(plain(&name.ident)).or_default().push(prefix);
            }
            UseTree::Rename(rename) => {
                if rename.ident != "self" {
                    prefix.push(plain(&rename.ident));
                }
                // An import as `_` has no local name, but is still a dependency.
                self.imports.entry(plain(&rename.rename)).or_default().push(prefix);
            }
            UseTree::Glob(_) => self.globs.push(prefix),
            UseTree::Group(group) => {
                for tree in &group.items {
                    self.import(tree, prefix.clone());
                }
            }
        }
    }

    /// Notes the paths in the arguments of a macro.
    fn tokens(&mut self, tokens: TokenStream) {
        let mut names = Names::new();
        let mut colons = 0;
        for token in tokens {
            match token {
                TokenTree::Ident(ident) => {
                    if colons != 2 {
                        self.mention(&mut names);
                    }
                    names.push(plain(&ident));
                    colons = 0;
                }
                TokenTree::Punct(punct) if punct.as_char() == ':' && colons < 2 => colons += 1,
                other => {
                    self.mention(&mut names);
                    colons = 0;
                    if let TokenTree::Group(group) = other {
                        self.tokens(group.stream());
                    }
                }
            }
        }
        self.mention(&mut names);
    }

    /// Notes a path, and empties the list of its names.
    fn mention(&mut self, names: &mut Names) {
        if !names.is_empty() {
            self.mentions.insert(std::mem::take(names));
        }
    }
}

impl<'ast> Visit<'ast> for Content {
    fn visit_item(&mut self, item: &'ast Item) {
        if !is_test(attributes(item)) {
            visit::visit_item(self, item);
        }
    }

    fn visit_impl_item_fn(&mut self, function: &'ast syn::ImplItemFn) {
        if !is_test(&function.attrs) {
            visit::visit_impl_item_fn(self, function);
        }
    }

    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        self.import(&item.tree, Names::new());
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let mut names = path.segments.iter().map(|segment| plain(&segment.ident)).collect();
        self.mention(&mut names);
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        self.tokens(call.tokens.clone());
        visit::visit_macro(self, call);
    }

    fn visit_visibility(&mut self, _: &'ast syn::Visibility) {}

    fn visit_attribute(&mut self, _: &'ast Attribute) {}
}

/// A name without the mark of a raw identifier.
pub(super) fn plain(ident: &Ident) -> String {
    ident.unraw().to_string()
}

/// Whether attributes say that something is for tests only.
pub(super) fn is_test(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| match &attribute.meta {
        Meta::List(list) if list.path.is_ident("cfg") => {
            let mut tokens = list.tokens.clone().into_iter().filter_map(|token| match token {
                TokenTree::Ident(ident) => Some(ident),
                _ => None,
            });
            tokens.next().is_some_and(|word| word == "test")
        }
        _ => false,
    })
}

/// The file that `#[path = ".."]` names.
pub(super) fn path_attribute(attributes: &[Attribute]) -> Option<String> {
    attributes.iter().find_map(|attribute| match &attribute.meta {
        Meta::NameValue(pair) if pair.path.is_ident("path") => match &pair.value {
            syn::Expr::Lit(syn::ExprLit { lit: syn::Lit::Str(path), .. }) => Some(path.value()),
            _ => None,
        },
        _ => None,
    })
}

/// The name that an item defines.
fn name(item: &Item) -> Option<&Ident> {
    match item {
        Item::Const(item) => Some(&item.ident),
        Item::Enum(item) => Some(&item.ident),
        Item::Fn(item) => Some(&item.sig.ident),
        Item::Macro(item) => item.ident.as_ref(),
        Item::Static(item) => Some(&item.ident),
        Item::Struct(item) => Some(&item.ident),
        Item::Trait(item) => Some(&item.ident),
        Item::TraitAlias(item) => Some(&item.ident),
        Item::Type(item) => Some(&item.ident),
        Item::Union(item) => Some(&item.ident),
        _ => None,
    }
}

/// The attributes of an item.
fn attributes(item: &Item) -> &[Attribute] {
    match item {
        Item::Const(item) => &item.attrs,
        Item::Enum(item) => &item.attrs,
        Item::Fn(item) => &item.attrs,
        Item::Impl(item) => &item.attrs,
        Item::Macro(item) => &item.attrs,
        Item::Mod(item) => &item.attrs,
        Item::Static(item) => &item.attrs,
        Item::Struct(item) => &item.attrs,
        Item::Trait(item) => &item.attrs,
        Item::Type(item) => &item.attrs,
        Item::Use(item) => &item.attrs,
        _ => &[],
    }
}
