// Runs before anything is drawn, and sets the colours that the user has chosen. Without a choice, the browser decides.
try {
  document.documentElement.dataset.theme = localStorage.getItem('theme') ?? '';
} catch {
  // This browser stores nothing.
}
