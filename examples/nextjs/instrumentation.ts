export async function register() {
  const hasWorker = process.env.NODE_ENV === 'development' || process.env.NEXT_MANUAL_SIG_HANDLE
  if (process.env.NEXT_RUNTIME === 'nodejs' && hasWorker) await import('./worker')
}
