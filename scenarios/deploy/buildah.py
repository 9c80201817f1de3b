"""Builds images in a sandbox, without a container engine or a registry."""

from collections.abc import Callable
from functools import partial

from scenarios.deploy.sandbox import DEPLOY, Sandbox, run


def build_image(box: Sandbox, context: str) -> Callable[..., str]:
    """Builds the image `meridian` from the output of `cargo xtask dist --image`, and returns buildah for its storage."""
    buildah = partial(run, "buildah", "--storage-driver=vfs", f"--root={box.folder}/images", f"--runroot={box.folder}/run")
    options = ["--isolation=chroot", "--pull-never", "--build-arg=ROOTFS=prebuilt"]
    buildah("bud", *options, "-t", "meridian", "-f", DEPLOY / "image/Dockerfile", context)
    return buildah
