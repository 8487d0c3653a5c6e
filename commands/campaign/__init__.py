"""Campaigns: carry out one run or many, replay them, and make failures smaller."""
