"""Runs the documented commands with the variables and files that the chart gives a node's pod.

usage: pod.py [HELM-OPTION...]

A folder takes the place of the pod's file system, and contains only the pod's volumes. The node and the commands are
the built program. With an `existingSecret`, that secret has only the required keys.
"""

import base64
import json
import os
import re
import secrets
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import yaml

CHECKOUT = Path(__file__).resolve().parents[2]
Manifest = dict[str, Any]


def stored_files(objects: list[Manifest]) -> dict[tuple[str, str], dict[str, str]]:
    """Returns the content of every ConfigMap and Secret, by its kind and name."""
    stored = {("secret", "own"): {"CAP_KEY_ACTIVE": secrets.token_urlsafe(32), "CLUSTER_SECRET": secrets.token_hex(32)}}
    for one in objects:
        name = one["metadata"]["name"]
        if one["kind"] == "ConfigMap":
            stored["configMap", name] = one["data"]
        if one["kind"] == "Secret":
            stored["secret", name] = {key: base64.b64decode(text).decode() for key, text in one["data"].items()}
    return stored


def relocated(text: str, root: Path) -> str:
    return re.sub(r"(?<![\w/])/(?=(keys|config|data|app)\b)", f"{root}/", text)


def create_pod(objects: list[Manifest], root: Path) -> dict[str, str]:
    """Writes the volumes of the pod into a folder, and returns its environment."""
    stored = stored_files(objects)
    pod = next(one for one in objects if one["kind"] == "StatefulSet")["spec"]["template"]["spec"]
    container = pod["containers"][0]
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    (root / "app").symlink_to(CHECKOUT)
    for mount in container["volumeMounts"]:
        folder, volume = root / mount["mountPath"][1:], volumes.get(mount["name"], {})
        folder.mkdir()
        for source in volume.get("projected", {}).get("sources", [volume]):
            for kind in source.keys() & {"configMap", "secret"}:
                for name, text in stored[kind, source[kind].get("name") or source[kind]["secretName"]].items():
                    (folder / name).write_text(relocated(text, root) if kind == "configMap" else text)
    variables = stored["configMap", container["envFrom"][0]["configMapRef"]["name"]] | {
        variable["name"]: variable.get("value", "agentstate-0") for variable in container["env"]
    }
    return {name: relocated(value, root) for name, value in variables.items()} | {
        "PATH": os.environ["PATH"],
        "TMPDIR": str(root / "tmp"),
    }


def documented_commands() -> str:
    """Returns the commands that the notes and the manual run in a pod, as one script."""
    texts = (CHECKOUT / name for name in ("deploy/helm/templates/NOTES.txt", "docs/operations/kubernetes.md"))
    lines = "\n".join(text.read_text() for text in texts).replace("\\\n", "").splitlines()
    in_pod = re.compile("kubectl .* exec .*? -- ")
    script = "\n".join(in_pod.sub("", line) for line in lines if in_pod.search(line))
    for command in ("token mint", "cluster status", "cluster remove-node"):
        assert command in script, f"the manual doesn't show {command}"
    # The node is alone, so only its response shows that the request was authorized.
    return re.sub("(remove-node .*)", r"\1 2>&1 | grep not_found", script)


def main(root: Path) -> None:
    rendered = subprocess.check_output(["helm", "template", "agentstate", CHECKOUT / "deploy/helm", *sys.argv[1:]])
    environment = create_pod([one for one in yaml.safe_load_all(rendered) if one], root)
    removal = [environment.get(name) for name in ("EXIT_ON_REMOVAL", "REMOVAL_DRAIN_SECONDS")]
    assert removal == ["false", "10"], "a removed node would restart in a loop, or stop without draining"
    local = {"HTTP_HOST": "127.0.0.1", "HTTP_PORT": "0", "ADMIN_PORT": "0", "SHARDS": "1"}
    serve = [CHECKOUT / "bin/agentstate", "serve"]
    with subprocess.Popen(serve, env=environment | local, stdout=subprocess.PIPE, text=True) as node:
        try:
            ports = next(json.loads(line) for line in node.stdout or [] if "agentstate is serving" in line)
            for script in (root / "config").iterdir():
                text = script.read_text().replace("=8080", f"={ports['http_port']}")
                script.write_text(text.replace("=9090", f"={ports['admin_port']}"))
            commands = f"{documented_commands()}\nnode /app/bin/agentstate backup list --verify --from /data/backups"
            (root / "data/backups").mkdir()
            environment["AGENTSTATE_ENDPOINT"] = f"http://127.0.0.1:{ports['http_port']}"
            subprocess.run(
                ["bash", "-ec", relocated(commands, root)], env=environment, stdout=subprocess.DEVNULL, check=True
            )
        finally:
            node.kill()


with tempfile.TemporaryDirectory() as temporary:
    main(Path(temporary))
