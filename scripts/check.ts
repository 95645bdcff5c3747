import { outcomeOf } from '../test/support/child.ts'

/**
 * Looks, side by side, at everything that can be judged without running the product. What is wrong is told in the order of how
 * much it helps to know it; the last line says what was looked at and how long it took. Runs from its source, since it builds.
 *
 *     npm run check
 */
const STEP_MS = 300_000

interface Step {
  readonly name: string
  /** The finding of the check; null: nothing is wrong. */
  readonly finding: Promise<string | null>
}

function look(name: string, command: string, ...args: readonly string[]): Step {
  const environment: Record<string, string> = process.stdout.isTTY ? { FORCE_COLOR: '1' } : {}
  const finding = outcomeOf(command, args, { environment, timeoutMs: STEP_MS }).then(
    ({ code, signal, stdout, stderr }) =>
      code === 0 ? null : (stdout + stderr).trim() || `it ended with ${code ?? signal}`,
  )
  return { name, finding }
}

const startMs = performance.now()
const types = look('types', 'tsc', '-p', 'tsconfig.json')
const build = look('build', 'npm', 'run', '-s', 'build')
// What was built of a source with wrong types may still tell something of the rest.
await build.finding
const steps: readonly Step[] = [
  types,
  look('tidy', 'node', 'dist/scripts/tidy.js'),
  look('format and lint', 'biome', 'check', '.'),
  look('codecs', 'node', 'dist/scripts/generate-codecs.js', '--check'),
  look('docs/reference/configuration.md', 'node', 'dist/scripts/generate-options.js', '--check'),
  look('docs/reference/cli.md', 'node', 'dist/scripts/generate-cli-doc.js', '--check'),
  look('docs/reference/protocol.md', 'node', 'dist/scripts/generate-protocol-doc.js', '--check'),
  look('docs/reference/openapi.json', 'node', 'dist/scripts/generate-openapi.js', '--check'),
  look('docs/reference/http.md', 'node', 'dist/scripts/generate-http-doc.js', '--check'),
  look('docs/reference/metrics.md', 'node', 'dist/scripts/generate-metrics-doc.js', '--check'),
  look('types of the HTTP client', 'node', 'dist/scripts/generate-client.js', '--check'),
  build,
]
const passed: string[] = []
const failed: string[] = []
for (const { name, finding } of steps) {
  const text = await finding
  if (text === null) passed.push(name)
  else {
    failed.push(name)
    // The build says again what is wrong with the types.
    if (name !== 'build' || !failed.includes('types')) console.log(`${text}\n`)
  }
}
const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
if (failed.length > 0) console.log(`failed: ${failed.join(', ')}`)
console.log(`passed: ${passed.join(', ')}; in ${seconds} s`)
process.exitCode = failed.length > 0 ? 1 : 0
