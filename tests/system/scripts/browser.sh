#!/usr/bin/env bash
# Installs what drives Debian's Chromium, what judges a page's accessibility, and a mail server.
#
#   browser.sh DIRECTORY    -> DIRECTORY/browser, a virtual environment
set -euo pipefail
exec "$(dirname "$0")/venvs.sh" "${1:?directory}" browser 2026-12-20 playwright==1.66.1 axe-playwright-python==0.1.8 aiosmtpd==1.4.6
