"""The folder that recorded Python programs get on their path; see `sitecustomize`."""
