"""Tests of visibility on Elasticsearch and OpenSearch."""
