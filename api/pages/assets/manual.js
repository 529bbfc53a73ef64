// A page of the manual, which the node has rendered. Wide examples and tables scroll, so the keyboard must reach them.
for (const wide of document.querySelectorAll(".manual :is(pre, table)")) wide.tabIndex = 0;
