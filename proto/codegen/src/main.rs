//! Makes the Rust code of the gRPC API from `proto/tikv/*.proto`, or with `--check` compares it.

use std::path::Path;

use anyhow::{Context, Result, ensure};

/// Files with services; the others are imported by them.
const FILES: [&str; 6] =
    ["meta_storagepb.proto", "tikvpb.proto", "pdpb.proto", "etcdserverpb.proto", "keyspacepb.proto", "health.proto"];

/// First lines of a generated file.
const HEAD: &str = "// Made by `make grpc` from the files in proto/tikv.\n";

fn main() -> Result<()> {
    let is_check = std::env::args().any(|it| it == "--check");
    let proto = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("this folder is in proto")?;
    let made = tempfile_dir()?;
    let files = protox::compile(FILES, [proto.join("tikv")])?;
    tonic_prost_build::configure()
        .build_client(false)
        .bytes(".")
        .out_dir(&made)
        .compile_fds(files)?;
    for entry in std::fs::read_dir(&made)? {
        let entry = entry?;
        let code = format!("{HEAD}{}", std::fs::read_to_string(entry.path())?);
        // A file is named after its protobuf package, and a module's name has no dots.
        let name = entry.file_name().to_string_lossy().replace("grpc.health.v1", "health");
        let target = proto.join("grpc/src").join(name);
        if is_check {
            let present = std::fs::read_to_string(&target).unwrap_or_default();
            ensure!(present == code, "{} is not what `make grpc` makes", target.display());
        } else {
            std::fs::write(&target, code)?;
        }
    }
    std::fs::remove_dir_all(made)?;
    Ok(())
}

/// Makes an empty folder.
fn tempfile_dir() -> Result<std::path::PathBuf> {
    let folder = std::env::temp_dir().join(format!("tinykv-codegen-{}", std::process::id()));
    std::fs::create_dir_all(&folder)?;
    Ok(folder)
}
