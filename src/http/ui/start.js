// Begins, once all else is there.

setInterval(() => {
  if (document.hidden) return;
  tickAll();
  loadNeeded();
}, 1_000);
arrive();
takeLinkedToken();
addEventListener("hashchange", takeLinkedToken);
follow();
