import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { type RlsJson, resetsOf, responsesOf, summaryOf, trialOf } from './random-configs.ts'

/*
 * Compares Millrace with a real envoyproxy/ratelimit, and stores its responses for `envoy-decisions.test.ts`:
 *
 *     node dist/test/interop/envoy/capture-envoy-responses.js COUNT DIRECTORY/config     writes COUNT configuration files
 *     node dist/test/interop/envoy/capture-envoy-responses.js COUNT http://HOST:PORT     sends the requests
 *
 * Between the two, start the service with an empty Redis and RUNTIME_ROOT=DIRECTORY.
 */
const STORED_COUNT = 60
const trials = Array.from({ length: Number(process.argv[2]) }, (_, seed) => trialOf(seed))
const target = process.argv[3]!

if (!target.startsWith('http://')) {
  mkdirSync(target, { recursive: true })
  for (const { domain, yaml } of trials) writeFileSync(join(target, `${domain}.yaml`), yaml)
  process.exit(0)
}

const lines: string[] = []
let differenceCount = 0
for (const [seed, trial] of trials.entries()) {
  const second = Math.floor(Date.now() / 1_000)
  const real: RlsJson[] = []
  for (const request of trial.requests) {
    const response = await fetch(`${target}/json`, { method: 'POST', body: JSON.stringify(request) })
    real.push((await response.json()) as RlsJson)
  }
  // A trial counts only if it ran within one second that starts no other window.
  if (Math.floor(Date.now() / 1_000) !== second || second % 3_600 < 60 || second % 60 === 0) continue
  const ours = await responsesOf(trial, second * 1_000 + 500)
  const [expected, actual] = [real, ours].map((all) =>
    [resetsOf(all) || 'none', ...all.map(summaryOf)].join(' '),
  )
  lines.push(`${seed} ${second} ${expected}`)
  if (expected === actual) continue
  differenceCount++
  console.log(`seed ${seed}\n  real: ${expected}\n  ours: ${actual}`)
}
const heading =
  '# Responses of envoyproxy/ratelimit 3fb702589d36 (January 2026): see test/interop/envoy/capture-envoy-responses.ts.'
const file = join(packageRoot, 'test/support/captured', 'envoy-decisions.txt')
writeFileSync(file, `${[heading, ...lines.slice(0, STORED_COUNT)].join('\n')}\n`)
console.log(`${lines.length} configurations compared, ${differenceCount} differ`)
process.exitCode = differenceCount === 0 ? 0 : 1
