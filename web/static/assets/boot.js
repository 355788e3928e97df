// Reloads the page a few times when part of it doesn't load: a missing module keeps
// all others from running, and nothing else would report it.
(() => {
  const patience = 20_000,
    tries = 3;
  const waiting = () => document.querySelector('#root > .boot');
  const late = setTimeout(() => {
    if (waiting()) again();
    else sessionStorage.removeItem('loads');
  }, patience);
  function again() {
    clearTimeout(late);
    const n = Number(sessionStorage.getItem('loads') ?? 0) + 1;
    if (n <= tries) {
      sessionStorage.setItem('loads', String(n));
      setTimeout(() => location.reload(), 500 * n);
      return;
    }
    sessionStorage.removeItem('loads');
    waiting().textContent = "Part of the dashboard didn't load. Is the brain running? Reload the page to try again.";
  }
  addEventListener(
    'error',
    (e) => {
      if (e.target instanceof HTMLScriptElement && waiting()) again();
    },
    true,
  );
})();
