// Package pages serves the web pages of a node: a frame, a design, helpers, and one module for each page.
//
// A page consists of plain files that are compiled in; there is no framework and no build. All pages have the same HTML
// (frame.html), which contains no data of the cluster and is public. A page gets its data from the REST API, with the
// rights of the viewer. To add a page, write assets/NAME.js and add a line to All. Only the manual is rendered by the node.
//
// Every page has a strict Content-Security-Policy: no inline scripts, and nothing from other hosts. The helper h in
// assets/ui.js inserts users' input as text, never as markup.
package pages
