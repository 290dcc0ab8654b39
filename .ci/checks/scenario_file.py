"""Writes scenario files."""

import json


def toml(scenario):
    def value(of):
        if isinstance(of, dict):
            return "{ " + ", ".join(f"{key} = {value(one)}" for key, one in of.items()) + " }"
        if isinstance(of, list):
            return "[" + ", ".join(map(value, of)) + "]"
        return json.dumps(of)

    tables = {key: of for key, of in scenario.items() if isinstance(of, dict)}
    lines = [f"{key} = {value(of)}" for key, of in scenario.items() if key not in tables]
    for name, table in tables.items():
        lines += [f"[{name}]", *(f"{key} = {value(of)}" for key, of in table.items())]
    return "\n".join(lines) + "\n"
