"""Lets Schemathesis ask about things that are there: made-up ids and namespaces would only ever learn that there is nothing.

STEPPE_THINGS is JSON: {"paths": [{"path": regular expression, "parameter": name, "values": [...]}], "query": {name: [...]}}.
"""

import json
import os
import re

import schemathesis
from hypothesis import strategies

THINGS = json.loads(os.environ["STEPPE_THINGS"])


def replacing(given, choices):
    """A strategy for the generated parameters, each of `choices` that is there replaced by one of its values."""
    there = {name: strategies.sampled_from(values) for name, values in choices.items() if name in (given or {})}
    if not there:
        return strategies.just(given)
    return strategies.fixed_dictionaries(there).map(lambda chosen: {**given, **chosen})


@schemathesis.hook
def flatmap_path_parameters(context, path_parameters):
    for thing in THINGS["paths"]:
        if re.search(thing["path"], context.operation.path):
            return replacing(path_parameters, {thing["parameter"]: thing["values"]})
    return strategies.just(path_parameters)


@schemathesis.hook
def flatmap_query(context, query):
    return replacing(query, THINGS["query"])
