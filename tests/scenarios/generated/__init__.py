"""Generated sites; see README.md."""
