"""Helpers for the checks of the Helm chart."""

from __future__ import annotations

import dataclasses
import json
import pathlib
import subprocess
import sys
from collections.abc import Iterator, Mapping

from lab import CACHE

HELM = CACHE / "helm/bin/helm"
REPOSITORY = pathlib.Path(__file__).resolve().parents[3]
CHART = REPOSITORY / "packaging/helm/quorate"
# What Bitnami's charts for Kafka 31.2, Solr 9.5 and ClickHouse 7.1 pass to ZooKeeper, except for `resourcesPreset`.
FROM_PARENTS = {
    "enabled": True,
    "replicaCount": 3,
    "fourlwCommandsWhitelist": "srvr,mntr,conf,ruok",
    "auth": {"client": {"enabled": False, "clientUser": "", "serverUsers": ""}},
    "persistence": {"enabled": True, "storageClass": "", "accessModes": ["ReadWriteOnce"], "size": "8Gi"},
    "containerPorts": {"client": 2181},
    "service": {"ports": {"client": 2181}},
    "resources": {},
}

Values = Mapping[str, object]


def bitnami_fields(*claims: str, **claim_fields: str) -> dict[str, object]:
    """The immutable fields of the StatefulSet in the release `zk` of Bitnami's ZooKeeper chart 13."""
    labels = {"name": "zookeeper", "instance": "zk", "component": "zookeeper"}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Gi"}}, **claim_fields}
    return {
        "serviceName": "zk-zookeeper-headless",
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": {f"app.kubernetes.io/{key}": value for key, value in labels.items()}},
        "volumeClaimTemplates": [{"metadata": {"name": name}, "spec": claim} for name in claims],
    }


@dataclasses.dataclass(frozen=True)
class Json:
    """A part of a rendered object."""

    value: object

    def __getitem__(self, key: str) -> Json:
        if not isinstance(self.value, dict):
            raise KeyError(key)
        return Json(self.value[key])

    def __contains__(self, key: str) -> bool:
        return isinstance(self.value, dict) and key in self.value

    def __iter__(self) -> Iterator[Json]:
        if not isinstance(self.value, list):
            raise TypeError(self.value)
        return map(Json, self.value)

    def __str__(self) -> str:
        return str(self.value)

    def __int__(self) -> int:
        return int(str(self))


def run(*command: str | pathlib.Path, given: str = "") -> str:
    done = subprocess.run(command, input=given, text=True, capture_output=True, check=False)
    if done.returncode:
        sys.exit(f"{' '.join(map(str, command))}:\n{done.stdout}{done.stderr}")
    return done.stdout


def parse(text: str, work: pathlib.Path) -> list[Json]:
    """The objects in a YAML stream. The parser is Helm, with a chart that prints its values as JSON."""
    parser = work / "parser"
    (parser / "templates").mkdir(parents=True, exist_ok=True)
    (parser / "Chart.yaml").write_text("{apiVersion: v2, name: parser, version: 1.0.0}")
    (parser / "templates/values.yaml").write_text("{{ toJson .Values }}")
    parsed = [run(HELM, "template", parser, "-f", "-", given=part) for part in text.split("---\n") if part]
    return [Json(json.loads(part[part.index("{") :])) for part in parsed]


def make_parent(directory: pathlib.Path, chart: pathlib.Path = CHART) -> pathlib.Path:
    """Builds a chart that depends on `chart` under the name `zookeeper`."""
    source = {"name": "quorate", "version": "*", "repository": f"file://{chart}"}
    dependency = {**source, "alias": "zookeeper", "condition": "zookeeper.enabled"}
    directory.mkdir()
    metadata = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}
    (directory / "Chart.yaml").write_text(json.dumps(metadata))
    run(HELM, "dependency", "build", "--skip-refresh", directory)
    return directory
