"""Upgrades while PostgreSQL fails over under Patroni."""
