"""Sites that were built without Lockkeeper in mind."""
