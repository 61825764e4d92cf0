//! Whether a server of one version opens the data of another.

use std::fmt;

use crate::model::{ContainerSpec, image_base, image_tag};

const NO_RULES: &str = "the upgrade path of this system is not known";

/// What an engine knows about its images.
pub(crate) struct Upgrades {
    /// The images whose tags begin with the version of the server, by the last part of their
    /// repository. The tag of another image may be that of an extension or of a build.
    pub(crate) images: &'static [&'static str],
    /// The letters before the version of the server in a word of any tag: `pg` in `2.17-pg16`.
    pub(crate) tag_prefix: Option<&'static str>,
    /// Judges the start of the second release on the data of the first.
    pub(crate) path: fn(&Release<'_>, &Release<'_>) -> Compatibility,
    /// The last series of an image that `path` knows.
    pub(crate) newest: fn(&Release<'_>) -> (u32, u32),
    /// The data directory of an image, unless its container sets one.
    pub(crate) default_directory: fn(&ContainerSpec) -> Option<String>,
    /// The further arguments of the server that decide which files it loads, with their defaults.
    pub(crate) data_arguments: &'static [(&'static str, &'static str)],
    /// Whether the server refuses files of another user, even if its group may write to them.
    pub(crate) must_own_files: bool,
    /// Whether its indexes depend on the collations of the image's C library.
    pub(crate) sorts_with_libc: bool,
}

/// What happens when a server starts on the data of another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Compatibility {
    /// It starts.
    Compatible,
    /// It starts, and converts the data for good.
    OneWay,
    /// It does not start; with the reason.
    Incompatible(String),
    /// With the reason.
    Unknown(String),
}

/// The version of a server. In a tag such as `8`, the missing numbers float.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) major: u32,
    minor: Option<u32>,
    patch: Option<u32>,
}

/// A server with a known version.
pub(crate) struct Release<'a> {
    /// The last part of the repository of its image.
    pub(crate) image: &'a str,
    pub(crate) major: u32,
    pub(crate) minor: u32,
    pub(crate) patch: Option<u32>,
}

impl Release<'_> {
    pub(crate) fn series(&self) -> (u32, u32) {
        (self.major, self.minor)
    }

    /// Whether it is known to be an earlier patch release of the same series.
    pub(crate) fn is_earlier_patch(&self, other: &Self) -> bool {
        let patches = self.patch.zip(other.patch);
        self.series() == other.series() && patches.is_some_and(|(own, other)| own < other)
    }

    /// Whether it stands for the newest release of its major version.
    pub(crate) fn is_floating(&self) -> bool {
        self.minor == Version::NEWEST
    }
}

impl fmt::Display for Release<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_floating() {
            return write!(f, "{}", self.major);
        }
        write!(f, "{}.{}", self.major, self.minor)?;
        self.patch.map_or(Ok(()), |patch| write!(f, ".{patch}"))
    }
}

impl Version {
    /// Higher than any minor version.
    const NEWEST: u32 = 99;

    /// Parses the numbers at the start of a text: `17.2-alpine`, `v3.5.9`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = text.strip_prefix('v').unwrap_or(text);
        let numbers = text.split(['-', '+', '_', ' ']).next()?;
        let mut numbers = numbers.split('.');
        let major = numbers.next()?.parse().ok()?;
        // A longer number is a date or a build.
        (major <= Self::NEWEST).then_some(Self {
            major,
            minor: numbers.next().and_then(|minor| minor.parse().ok()),
            patch: numbers.next().and_then(|patch| patch.parse().ok()),
        })
    }

    /// The oldest and the newest release that it may stand for.
    fn bounds(self, image: &str) -> [Release<'_>; 2] {
        [0, Self::NEWEST].map(|floating| Release {
            image: image_base(image),
            major: self.major,
            minor: self.minor.unwrap_or(floating),
            patch: self.patch,
        })
    }
}

impl Upgrades {
    pub(crate) const UNKNOWN: Self = Self {
        images: &[],
        tag_prefix: None,
        path: |_, _| Compatibility::Unknown(NO_RULES.into()),
        newest: |_| (0, 0),
        default_directory: |_| None,
        data_arguments: &[],
        must_own_files: false,
        sorts_with_libc: false,
    };

    /// The version of the server in an image, if its tag has that.
    pub(crate) fn version_of(&self, image: &str) -> Option<Version> {
        let tag = image_tag(image)?;
        let prefixed = self.tag_prefix.and_then(|prefix| {
            let mut words = tag.split(['-', '_']);
            words.find_map(|word| Version::parse(word.strip_prefix(prefix)?))
        });
        if prefixed.is_none() && self.images.contains(&image_base(image)) {
            return Version::parse(tag);
        }
        prefixed
    }

    /// Judges the start of the image `to` on the data of the image `from`. `reported` is the
    /// version that the server of `from` has reported.
    pub(crate) fn judge(&self, from: &str, reported: Option<&str>, to: &str) -> Compatibility {
        if is_same_image(from, to) {
            return Compatibility::Compatible;
        }
        if self.images.is_empty() {
            return judge_without_rules(from, to);
        }

        let tagged = self.version_of(from);
        let reported = reported.and_then(Version::parse);
        if let Some((tagged, reported)) = tagged.zip(reported)
            && tagged.major != reported.major
        {
            return Compatibility::Unknown(format!(
                "the tag {} has a server of version {}, so tags do not tell the version",
                tagged.major, reported.major
            ));
        }
        let Some(old) = reported.or(tagged) else {
            return Compatibility::Unknown("the version of the data is unknown".into());
        };
        let Some(new) = self.version_of(to) else {
            return Compatibility::Unknown("its tag does not tell the version".into());
        };
        // Another flavour of the same floating tag: `8` and `8-alpine`.
        if tagged == Some(new) && image_base(from) == image_base(to) {
            return Compatibility::Compatible;
        }

        // A tag without a minor version is pulled as the newest one.
        let [_, newest] = new.bounds(to);
        let [first, last] = old.bounds(from).map(|old| self.known_path(&old, &newest));
        if std::mem::discriminant(&first) == std::mem::discriminant(&last) {
            last
        } else {
            Compatibility::Unknown("the minor version of the data is unknown".into())
        }
    }

    /// Above the last row of the table, only a patch release and a known obstacle remain certain.
    fn known_path(&self, from: &Release<'_>, to: &Release<'_>) -> Compatibility {
        let judged = (self.path)(from, to);
        let is_patch = from.series() == to.series() && !to.is_floating();
        let mut unknown = [to, from].into_iter();
        match unknown.find(|release| release.series() > (self.newest)(release)) {
            Some(release) if !is_patch && !matches!(judged, Compatibility::Incompatible(_)) => {
                let (major, minor) = (self.newest)(release);
                Compatibility::Unknown(format!("no version after {major}.{minor} is known"))
            }
            Some(_) | None => judged,
        }
    }
}

/// No system changes its format in a patch release.
fn judge_without_rules(from: &str, to: &str) -> Compatibility {
    let series = |image| {
        let version = Version::parse(image_tag(image)?)?;
        Some((version.major, version.minor?))
    };
    let is_patch =
        image_base(from) == image_base(to) && series(from).is_some() && series(from) == series(to);
    if is_patch {
        Compatibility::Compatible
    } else {
        Compatibility::Unknown(NO_RULES.into())
    }
}

/// Whether two images have the same name and tag. A mirror or a webhook may change the registry.
pub(crate) fn is_same_image(one: &str, other: &str) -> bool {
    one.rsplit('/').next() == other.rsplit('/').next()
}
