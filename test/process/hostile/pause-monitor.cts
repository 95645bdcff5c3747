/**
 * Preload this into any build of the broker with `node --require`. On SIGUSR2, it logs the longest event loop
 * pause since the previous signal. Sampling can add a few milliseconds. Linux only.
 *
 * It is CommonJS, because the ES module loader would start the thread pool before the launcher sets its size.
 */
const { readFileSync }: typeof import('node:fs') = require('node:fs')
const { isMainThread }: typeof import('node:worker_threads') = require('node:worker_threads')

function readClocks() {
  const cpuNs = Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1'), 10)
  return { wallMs: performance.now(), cpuMs: cpuNs / 1e6 }
}

if (isMainThread) {
  let previous = readClocks()
  let longest = { wallMs: 0, cpuMs: 0 }
  setInterval(() => {
    const now = readClocks()
    longest.wallMs = Math.max(longest.wallMs, now.wallMs - previous.wallMs)
    longest.cpuMs = Math.max(longest.cpuMs, now.cpuMs - previous.cpuMs)
    previous = now
  }, 1).unref()
  process.on('SIGUSR2', () => {
    console.error(
      `longest pause: ${longest.wallMs.toFixed(1)} ms, ${longest.cpuMs.toFixed(1)} ms of CPU time`,
    )
    longest = { wallMs: 0, cpuMs: 0 }
  })
}
