import { expect, it } from 'vitest'
import { capturedLines } from '../../support/data/captured-file-reader.ts'
import { resetsOf, responsesOf, summaryOf, trialOf } from './random-configs.ts'

it('imported configurations produce the responses captured from envoyproxy/ratelimit', async () => {
  const lines = capturedLines('envoy-decisions')
  expect(lines.length).toBeGreaterThan(50)
  for (const [seed, second, resets, ...summaries] of lines) {
    const trial = trialOf(Number(seed))
    const responses = await responsesOf(trial, Number(second) * 1_000 + 500)
    expect(responses.map(summaryOf), trial.yaml).toEqual(summaries)
    expect(resetsOf(responses) || 'none', trial.yaml).toBe(resets)
  }
})
