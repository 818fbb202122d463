"""The parts of reference.py. The function `page` of a module yields the Markdown blocks of one page."""
