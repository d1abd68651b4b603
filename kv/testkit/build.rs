//! Does nothing: cargo needs a build script to honour the features in `[build-dependencies]`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}
