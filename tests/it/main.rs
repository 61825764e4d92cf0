//! The one integration binary.

mod architecture;
mod attempts;
mod cases;
mod commands;
mod completion;
mod connections;
mod crashes;
mod documents;
mod dumps;
mod examples;
mod inflated;
mod journals;
mod krew;
mod lists;
mod offline;
mod owners;
mod pages;
mod peers;
mod quotations;
mod recovery;
mod screens;
mod support;
mod support_table;
mod wire;
mod workflows;
mod writes;
