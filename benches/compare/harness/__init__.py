"""What the scenarios share: clusters, load, measurements and reports."""
