//! Messages that suggest commands.

use std::cell::RefCell;
use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use super::{CommandLine, Flags};

/// Prose with commands in it. The commands stay values until the text is shown, because only then
/// are their flags known: a plan may be resumed on a machine with another kubeconfig.
///
/// It does not implement `Display`, so `format!` cannot drop the flags. Use `text!` instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(from = "Stored", into = "Stored")]
pub struct Text {
    /// Prose is never empty and never follows prose, so equal texts have equal pieces.
    pieces: Vec<Piece>,
    /// See [`Self::essential`].
    is_essential: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
enum Piece {
    Prose(String),
    Command(CommandLine),
}

/// Like `format!`, but returns a [`Text`]. The argument of a `{}` may be a [`CommandLine`] or
/// another text. Width and precision apply only to variables that are named in the braces.
macro_rules! text {
    ($template:literal $(,)?) => {
        $crate::phrase::Text::from(format!($template))
    };
    ($template:literal, $($argument:expr),+ $(,)?) => {{
        #[allow(unused_imports, reason = "the caller may have imported it too")]
        use $crate::phrase::ToText as _;
        let builder = $crate::phrase::TextBuilder::default();
        builder.build(format_args!($template, $(builder.argument($argument.to_text())),+))
    }};
}
pub(crate) use text;

impl Text {
    /// The text as the user reads it: each command has the flags, and stands in backticks.
    pub fn render(&self, flags: &Flags) -> String {
        let render = |piece: &Piece| match piece {
            Piece::Prose(prose) => prose.clone(),
            Piece::Command(command) => format!("`{}`", command.render(flags)),
        };
        self.pieces.iter().map(render).collect()
    }

    /// The text for a place where the flags of this invocation mean nothing, such as an event in
    /// the cluster. Advice for the user needs [`Self::render`].
    pub fn without_flags(&self) -> String {
        self.render(&Flags::NONE)
    }

    /// Marks a note as a consequence for data, capacity or quorum: no screen leaves it out.
    #[must_use]
    pub fn essential(self) -> Self {
        Self {
            is_essential: true,
            ..self
        }
    }

    pub fn is_essential(&self) -> bool {
        self.is_essential
    }

    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    pub(crate) fn has_command(&self) -> bool {
        self.first_command().is_some()
    }

    pub(crate) fn first_command(&self) -> Option<&CommandLine> {
        self.pieces.iter().find_map(|piece| match piece {
            Piece::Prose(_) => None,
            Piece::Command(command) => Some(command),
        })
    }

    /// Whether its first command is one of this program, other than `status`.
    pub(crate) fn starts_with_own_change(&self) -> bool {
        self.first_command()
            .is_some_and(|line| line.plugin_words().is_some() && !line.is_status())
    }

    /// The text with prose in the place of its first command.
    pub(crate) fn with_first_command_as(&self, prose: &str) -> Self {
        let mut pieces = self.pieces.clone();
        let is_command = |piece: &&mut Piece| matches!(piece, Piece::Command(_));
        if let Some(first) = pieces.iter_mut().find(is_command) {
            *first = Piece::Prose(prose.to_owned());
        }
        Self::of(pieces)
    }

    /// Whether it suggests a change with kubectl itself.
    pub(crate) fn has_manual_change(&self) -> bool {
        self.pieces.iter().any(|piece| match piece {
            Piece::Prose(_) => false,
            Piece::Command(command) => command.is_manual_change(),
        })
    }

    /// Whether it sends the reader to `status`.
    pub(crate) fn refers_to_status(&self) -> bool {
        self.pieces.iter().any(|piece| match piece {
            Piece::Prose(_) => false,
            Piece::Command(command) => command.is_status(),
        })
    }

    pub fn join(texts: &[Self], separator: &str) -> Self {
        let mut joined = Self::default();
        for (index, text) in texts.iter().enumerate() {
            if index > 0 {
                joined.push_prose(separator);
            }
            joined.append(text.pieces.clone());
        }
        joined
    }

    /// Replaces `from` in the prose and in the commands.
    pub(crate) fn replace(&self, from: &str, to: &str) -> Self {
        let mut pieces = self.pieces.clone();
        for piece in &mut pieces {
            match piece {
                Piece::Prose(prose) => *prose = prose.replace(from, to),
                Piece::Command(command) => command.replace(from, to),
            }
        }
        Self {
            is_essential: self.is_essential,
            ..Self::of(pieces)
        }
    }

    /// Masks the passwords in the prose. The words of a command are checked when it is made.
    pub(crate) fn mask(&mut self) {
        for piece in &mut self.pieces {
            if let Piece::Prose(prose) = piece {
                *prose = super::mask(prose);
            }
        }
    }

    fn of(pieces: Vec<Piece>) -> Self {
        let mut text = Self::default();
        text.append(pieces);
        text
    }

    fn append(&mut self, pieces: Vec<Piece>) {
        for piece in pieces {
            match piece {
                Piece::Prose(prose) => self.push_prose(&prose),
                Piece::Command(_) => self.pieces.push(piece),
            }
        }
    }

    fn push_prose(&mut self, prose: &str) {
        if let Some(Piece::Prose(last)) = self.pieces.last_mut() {
            last.push_str(prose);
        } else if !prose.is_empty() {
            self.pieces.push(Piece::Prose(prose.to_owned()));
        }
    }
}

impl From<String> for Text {
    fn from(prose: String) -> Self {
        if prose.is_empty() {
            return Self::default();
        }
        Self {
            pieces: vec![Piece::Prose(prose)],
            is_essential: false,
        }
    }
}

impl<T: ToText + ?Sized> From<&T> for Text {
    fn from(value: &T) -> Self {
        value.to_text()
    }
}

/// What can be part of a [`Text`].
pub trait ToText {
    fn to_text(&self) -> Text;
}

impl<T: Display + ?Sized> ToText for T {
    fn to_text(&self) -> Text {
        self.to_string().into()
    }
}

impl ToText for Text {
    fn to_text(&self) -> Text {
        self.clone()
    }
}

impl ToText for CommandLine {
    fn to_text(&self) -> Text {
        Text::of(vec![Piece::Command(self.clone())])
    }
}

/// A serialized text: a plain string, unless it has a command or a mark, and is written to a
/// journal.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
enum Stored {
    Prose(String),
    Pieces(Vec<Piece>),
    Marked { essential: Vec<Piece> },
}

impl From<Text> for Stored {
    fn from(text: Text) -> Self {
        if let Some(flags) = Flags::of_document() {
            return Self::Prose(text.render(&flags));
        }
        if text.is_essential {
            return Self::Marked {
                essential: text.pieces,
            };
        }
        match text.pieces[..] {
            [] | [Piece::Prose(_)] => Self::Prose(text.without_flags()),
            _ => Self::Pieces(text.pieces),
        }
    }
}

impl From<Stored> for Text {
    fn from(stored: Stored) -> Self {
        match stored {
            Stored::Prose(prose) => prose.into(),
            Stored::Pieces(pieces) => Self::of(pieces),
            Stored::Marked { essential } => Self::of(essential).essential(),
        }
    }
}

/// Collects the pieces for `text!`. `std::fmt` walks the template from left to right: it writes the
/// prose to the builder, and each argument appends its own pieces when its turn comes.
#[derive(Default)]
pub(crate) struct TextBuilder(RefCell<Text>);

impl TextBuilder {
    pub(crate) fn argument(&self, value: Text) -> impl Display {
        Argument {
            builder: self,
            value,
        }
    }

    pub(crate) fn build(&self, template: fmt::Arguments<'_>) -> Text {
        let mut output = self;
        fmt::write(&mut output, template).expect("writing to memory cannot fail");
        self.0.take()
    }
}

impl fmt::Write for &TextBuilder {
    fn write_str(&mut self, prose: &str) -> fmt::Result {
        self.0.borrow_mut().push_prose(prose);
        Ok(())
    }
}

struct Argument<'a> {
    builder: &'a TextBuilder,
    value: Text,
}

impl Display for Argument<'_> {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.builder
            .0
            .borrow_mut()
            .append(self.value.pieces.clone());
        Ok(())
    }
}

#[cfg(test)]
impl Text {
    pub(crate) fn contains(&self, part: &str) -> bool {
        self.without_flags().contains(part)
    }

    pub(crate) fn starts_with(&self, start: &str) -> bool {
        self.without_flags().starts_with(start)
    }

    pub(crate) fn ends_with(&self, end: &str) -> bool {
        self.without_flags().ends_with(end)
    }
}

#[cfg(test)]
impl PartialEq<&str> for Text {
    fn eq(&self, other: &&str) -> bool {
        self.without_flags() == *other
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::phrase::kubectl;

    #[test]
    fn a_stored_command_gets_the_flags_of_its_reader_and_prose_gets_none() {
        let quoted = "`kubectl delete ns shop`";
        let hint = text!("run {}", kubectl("uncordon {}", &[&"a"]));
        let stored = serde_json::to_string(&text!("{}, not {quoted}", hint)).unwrap();

        let read: Text = serde_json::from_str(&stored).unwrap();
        assert_eq!(
            read.render(&Flags::new([("--context", "prod")], None)),
            "run `kubectl uncordon a --context prod`, not `kubectl delete ns shop`"
        );
    }

    #[test]
    fn prose_is_stored_as_a_string() {
        assert_eq!(serde_json::json!(text!("{} pods", 3)), "3 pods");
    }
}
