//! A report as one page, which loads nothing and runs nothing.

use std::fmt;

use quorate_describe::{escape, span_text, utc};

use super::report::{CheckResult, Finding, Report};

const STYLE: &str = include_str!("report.css");

impl Report {
    pub fn html(&self) -> String {
        Page(self).to_string()
    }
}

/// Escapes the content of an element. No text of an export goes into an attribute.
fn text(raw: &str) -> String {
    escape::lines(raw).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

fn badge(check: &CheckResult) -> String {
    format!(r#"<span class="badge {0}">{0}</span>"#, check.verdict)
}

struct Page<'a>(&'a Report);

impl fmt::Display for Page<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let report = self.0;
        let scope = text(&report.scope);
        let from = report.window.from_ms.map_or_else(|| "the start of the ledger".to_owned(), utc);
        let until = utc(report.window.until_ms.unwrap_or(report.checkpoint.log_time_ms));
        writeln!(
            f,
            r#"<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Compliance report: {scope}</title>
<style>
{STYLE}</style>
</head>
<body>
<header><p class="eyebrow">Quorate compliance report</p><h1>{scope}</h1><p>From {from} until {until}</p></header>
<main>"#
        )?;
        for note in &report.notes {
            writeln!(f, r#"<p class="note">{}</p>"#, text(note))?;
        }
        writeln!(f, "<section><h2>Summary</h2>")?;
        open_table(f, "summary", &["Check", "Verdict", "Result", "Revisions"])?;
        for check in &report.checks {
            write!(f, r##"<tr><td><a href="#{}">{}</a></td>"##, check.id, check.title)?;
            writeln!(
                f,
                "<td>{}</td><td>{}</td><td>{}</td></tr>",
                badge(check),
                text(&check.summary),
                check.revisions_text()
            )?;
        }
        writeln!(f, "</tbody></table></section>")?;
        report.checks.iter().try_for_each(|check| section(f, check))?;
        evidence(f, report)?;
        writeln!(f, "</main>\n<footer>{}</footer>\n</body>\n</html>", report.disclaimer)
    }
}

fn open_table(f: &mut fmt::Formatter<'_>, class: &str, titles: &[&str]) -> fmt::Result {
    write!(f, r#"<table class="{class}"><thead><tr>"#)?;
    titles.iter().try_for_each(|title| write!(f, r#"<th scope="col">{title}</th>"#))?;
    writeln!(f, "</tr></thead><tbody>")
}

fn section(f: &mut fmt::Formatter<'_>, check: &CheckResult) -> fmt::Result {
    writeln!(f, r#"<section id="{}"><h2>{} {}</h2>"#, check.id, check.title, badge(check))?;
    writeln!(f, "<p>{}.<small>Criterion: {}</small></p>", text(&check.summary), check.criterion)?;
    if !check.findings.is_empty() {
        open_table(f, "findings", &["When", "Where", "What", "Who and why", "Revisions"])?;
        check.findings.iter().try_for_each(|finding| row(f, finding))?;
        writeln!(f, "</tbody></table>")?;
    }
    writeln!(f, "</section>")
}

fn row(f: &mut fmt::Formatter<'_>, finding: &Finding) -> fmt::Result {
    let ongoing = if finding.ongoing { ", not ended" } else { "" };
    let lasted = finding.duration_ms.map(|ms| format!("for {}{ongoing}", span_text(ms))).unwrap_or_default();
    let id = finding.scope_id.map(|id| format!("scope {id}")).unwrap_or_default();
    let author = &finding.author;
    let principal = if author.principal.is_empty() {
        String::new()
    } else {
        format!("{} (authenticated)", author.principal)
    };
    let source = if author.source == "request" { "" } else { author.source };
    let reason = if author.reason.is_empty() && !author.source.is_empty() {
        "no reason given"
    } else {
        author.reason.as_str()
    };
    let cells: [(&str, &str); 5] = [
        (&utc(finding.time_ms), &lasted),
        (&finding.scope, &joined(&[&finding.resource, &id])),
        (&finding.detail, if finding.violation { "violation" } else { "" }),
        (&joined(&[source, &principal, &author.actor]), reason),
        (&finding.revisions_text(), ""),
    ];
    f.write_str(if finding.violation { r#"<tr class="violation">"# } else { "<tr>" })?;
    for (main, aside) in cells {
        write!(f, "<td>{}<small>{}</small></td>", text(main), text(aside))?;
    }
    writeln!(f, "</tr>")
}

fn joined(parts: &[&str]) -> String {
    parts.iter().copied().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" · ")
}

fn evidence(f: &mut fmt::Formatter<'_>, report: &Report) -> fmt::Result {
    writeln!(f, r#"<section id="evidence"><h2>Evidence</h2><dl>"#)?;
    for (name, value) in report.facts() {
        writeln!(f, "<dt>{name}</dt><dd>{}</dd>", text(&value))?;
    }
    writeln!(
        f,
        "</dl><p>To reproduce this report, run <code>quorate report compliance</code> with this scope and window, \
         <code>--export</code> with the export of the signed checkpoint below, and <code>--key</code> with the \
         signer's verifier key.</p>\n<pre>{}</pre></section>",
        text(&report.checkpoint.note)
    )
}
