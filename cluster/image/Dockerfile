# The node image: what a node needs, and not the harness. Made by `reprise image`, which puts wheels beside this file: the
# program of a node, and apart from it what it depends on. Nothing is fetched while it is built. Any builder takes it.
# What changes least comes first: after a change of the program only the last steps are new.
ARG BASE_IMAGE=python:3.11-slim-bookworm
FROM ${BASE_IMAGE}

ENV PATH=/opt/reprise/bin:$PATH
CMD ["python", "-m", "reprise.cluster.reference.node.main", "--help"]
WORKDIR /node
RUN python3 -m venv /opt/reprise \
    && useradd --system --uid 10001 --user-group --home-dir /node --shell /usr/sbin/nologin reprise \
    && chown reprise:reprise /node

COPY dependencies /wheels/dependencies
RUN pip install --quiet --no-cache-dir --no-index --find-links /wheels/dependencies /wheels/dependencies/*.whl

COPY program /wheels/program
RUN pip install --quiet --no-cache-dir --no-index --find-links /wheels/dependencies /wheels/program/*.whl
USER reprise
