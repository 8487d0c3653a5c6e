"""Every crash of a short run of the reference cluster: pairs of crashes, and disk images."""
