"""Installs WordPress, logs in and publishes a post, all over HTTP as a browser would."""

import contextlib
import json
import pathlib
import re
import shutil
import urllib.error
import urllib.parse
import urllib.request

import dependencies
import launch
from trial import Failure, Trial, expect

TITLE = "Tides of Zoë 🌊"


def prepare(trial: Trial, port: int) -> pathlib.Path:
    """Copies the site, and replaces Debian's configuration, which reads files in /etc."""
    site = trial.folder / "site"
    source = dependencies.wordpress()
    # Links to what the unpacked packages lack lead nowhere, and no page here needs them.
    shutil.copytree(
        source, site, ignore=lambda folder, names: [n for n in names if not pathlib.Path(folder, n).exists()]
    )
    settings = {
        "DB_HOST": f"127.0.0.1:{trial.server.port}",
        "DB_NAME": trial.server.empty_database("wordpress_site"),
        "DB_USER": "root",
        "DB_PASSWORD": "",
        "DB_CHARSET": "utf8mb4",
        "DB_COLLATE": "",
        "WP_HOME": f"http://127.0.0.1:{port}",
        "WP_SITEURL": f"http://127.0.0.1:{port}",
        "WP_HTTP_BLOCK_EXTERNAL": True,
        "DISABLE_WP_CRON": True,
        "AUTOMATIC_UPDATER_DISABLED": True,
    }
    lines = ["<?php", *(f"define('{name}', {json.dumps(value)});" for name, value in settings.items())]
    lines += ["$table_prefix = 'wp_';", "require_once ABSPATH . 'wp-settings.php';"]
    (site / "wp-config.php").write_text("\n".join(lines))
    # WordPress looks a host up before it blocks a request. This also keeps it from calling itself and from mailing.
    plugins = site / "wp-content/mu-plugins"
    plugins.mkdir()
    (plugins / "offline.php").write_text(
        "<?php add_filter('pre_http_request', fn() => new WP_Error('offline', 'This site sends no requests.'));\n"
        "add_filter('pre_wp_mail', '__return_true');\n"
    )
    return site


class Browser:
    def __init__(self, trial: Trial, port: int) -> None:
        self.trial, self.address = trial, f"http://127.0.0.1:{port}"
        handlers = [urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor()]
        self.opener = urllib.request.build_opener(*handlers)

    def open(self, path: str, **form: object) -> str:
        self.trial.note(f"{'POST' if form else 'GET'} {path}")
        data = urllib.parse.urlencode(form).encode() if form else None
        try:
            with self.opener.open(self.address + path, data, self.trial.options.timeout) as response:
                return bytes(response.read()).decode()
        except urllib.error.HTTPError as error:
            self.trial.note(error.read().decode(errors="replace"))
            raise Failure(f"{path}: {error}") from error

    def sees(self, text: str, path: str, **form: object) -> None:
        page = self.open(path, **form)
        if text not in page:
            self.trial.note(page)
            raise Failure(f"{path} does not show {text!r}")


def visit(browser: Browser) -> None:
    login = {"user_name": "admin", "admin_password": "for tests", "admin_password2": "for tests"}
    site = {"weblog_title": "Library", "admin_email": "admin@example.com", "blog_public": 0}
    browser.sees("WordPress has been installed", "/wp-admin/install.php?step=2", **login, **site)
    browser.open("/wp-login.php")
    browser.sees("At a Glance", "/wp-login.php", log="admin", pwd="for tests")
    # The editor begins with a draft, and saves it through the REST interface.
    draft = re.search(r"name=.post_ID. value=.(\d+)", browser.open("/wp-admin/post-new.php"))
    if not draft:
        raise Failure("the editor has no draft")
    nonce = browser.open("/wp-admin/admin-ajax.php?action=rest-nonce")
    route = f"/?rest_route=/wp/v2/posts/{draft[1]}&_wpnonce={nonce}"
    post = json.loads(browser.open(route, title=TITLE, content="High water at noon.", status="publish"))
    expect("the state of the post", post["status"], "publish")
    browser.sees("2 items", "/wp-admin/edit.php")
    browser.open("/wp-comments-post.php", comment_post_ID=draft[1], comment="And low at six.")
    for page in ("edit-comments", "users", "upload", "options-general"):
        browser.sees("wpbody-content", f"/wp-admin/{page}.php")


def read(browser: Browser) -> None:
    for path in ("/", "/?s=water", "/?cat=1", "/?feed=rss2"):
        browser.sees(TITLE, path)
    browser.sees("And low at six.", "/?feed=comments-rss2")
    expect("a search for another word finds the post", TITLE in browser.open("/?s=desert"), False)


def run(trial: Trial) -> str:
    php, port = dependencies.program("php", "php-cli php-mysql"), launch.free_port()
    expect("PHP has mysqli (apt install php-mysql)", "mysqli" in trial.run(php, "--modules"), True)
    errors = trial.folder / "errors"
    errors.touch()
    flags = ["-d", f"error_log={errors}", "-d", "log_errors=1", "-S", f"127.0.0.1:{port}"]
    with contextlib.ExitStack() as stack:
        stack.callback(lambda: trial.note(errors.read_text()))
        launch.start(stack, "php", port, [php, *flags, "-t", prepare(trial, port)])
        try:
            visit(Browser(trial, port))
            read(Browser(trial, port))
        finally:
            # WordPress carries on after most statements that fail, so the first one says more than a wrong page.
            if failed := re.search("WordPress database error.*", errors.read_text()):
                raise Failure(failed[0])
    return "install, log in, publish, comment, search"
