"""Connections to the shop's stores. They time out, because a dead peer may never say so."""

import os

import psycopg2
import redis

ERRORS = (psycopg2.Error, redis.RedisError)


def database():
    connection = psycopg2.connect(
        connect_timeout=2, tcp_user_timeout=2000, keepalives_idle=1, keepalives_interval=1
    )
    connection.autocommit = True
    return connection


def queue():
    return redis.Redis(os.environ["REDIS_HOST"], socket_timeout=2)
