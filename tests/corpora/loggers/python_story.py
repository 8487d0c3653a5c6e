"""Prints the story of ``record.py`` through logging or structlog: python_story.py FORM WAY."""

import json
import logging
import sys
from pathlib import Path

import structlog
from pythonjsonlogger.json import JsonFormatter

FORMATTERS = {
    "logging-basic": logging.Formatter(logging.BASIC_FORMAT),
    "logging-text": logging.Formatter("%(asctime)s [%(levelname)s] %(name)s: %(message)s"),
    "logging-json": JsonFormatter(),
}
RENDERERS = {
    "structlog-console": structlog.dev.ConsoleRenderer(colors=False),
    "structlog-colours": structlog.dev.ConsoleRenderer(colors=True, force_colors=True),
    "structlog-pairs": structlog.processors.KeyValueRenderer(),
    "structlog-logfmt": structlog.processors.LogfmtRenderer(),
    "structlog-json": structlog.processors.JSONRenderer(),
}


def through_logging(form, way, line):
    handler = logging.StreamHandler(sys.stdout)
    handler.setFormatter(FORMATTERS[form])
    logging.basicConfig(level=logging.INFO, handlers=[handler])
    logger = logging.getLogger("store")
    if way == "message":
        logger.info(line)
    elif way == "dict":
        logger.info("%s", json.loads(line))
    else:
        logger.info("it's done", extra=json.loads(line))


def through_structlog(form, way, line):
    stamps = [structlog.processors.add_log_level, structlog.processors.TimeStamper("iso")]
    structlog.configure(processors=[*stamps, RENDERERS[form]])
    logger = structlog.get_logger().bind(node="n1")
    if way == "message":
        logger.info(line)
    elif way == "dict":
        logger.info("it's done", step=json.loads(line))
    else:
        logger.info("it's done", **json.loads(line))


if __name__ == "__main__":
    log = through_logging if sys.argv[1] in FORMATTERS else through_structlog
    for event in Path(__file__).with_name("story.jsonl").read_text().splitlines():
        log(sys.argv[1], sys.argv[2], event)
