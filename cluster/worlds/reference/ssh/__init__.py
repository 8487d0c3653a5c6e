"""The reference cluster on other machines."""
