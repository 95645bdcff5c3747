import { expect, it } from 'vitest'
import type { ServiceSample } from '../../state-machine/service/status/service-metric.ts'
import { serviceMetrics } from './service-metrics.ts'

const metric = { name: 'millrace_jobs', type: 'gauge', labels: ['queue'], help: 'Jobs.' } as const

function jobs(queue: string, value: number): ServiceSample {
  return { labels: { queue }, value }
}

function readerOf(samples: readonly ServiceSample[]): () => readonly object[] {
  const [family] = serviceMetrics([{ metrics: [metric], samplesByPartition: () => [samples] }])
  return () => [...family!.read()].filter((sample) => sample !== null)
}

it('sums samples that have the same labels', () => {
  expect(readerOf([jobs('a', 1), jobs('b', 2), jobs('a', 4)])()).toEqual([jobs('a', 5), jobs('b', 2)])
})

it('adds a resource named __other to the series of that name', () => {
  const samples = [jobs('__other', 5), ...Array.from({ length: 101 }, (_, index) => jobs(`q${index}`, 1))]
  const read = readerOf(samples)()
  expect(read.filter((each) => JSON.stringify(each).includes('__other'))).toEqual([jobs('__other', 6)])
})

it('limits a metric to 100 series and sums the rest as __other', () => {
  const samples = Array.from({ length: 102 }, (_, index) => jobs(`q${index}`, 1))
  const read = readerOf(samples)
  expect(read()).toHaveLength(101)
  expect(read().at(-1)).toEqual(jobs('__other', 2))
  // A new series never displaces an existing one. A removed series frees its slot.
  samples.unshift(jobs('new', 1))
  expect(read()).not.toContainEqual(jobs('new', 1))
  expect(read().at(-1)).toEqual(jobs('__other', 3))
  samples.splice(1, 1)
  expect(read()[0]).toEqual(jobs('new', 1))
})

it('keeps all series of a metric that its service limits', () => {
  const samples = Array.from({ length: 102 }, (_, index) => jobs(`q${index}`, 1))
  const [family] = serviceMetrics([
    { metrics: [{ ...metric, isBounded: true }], samplesByPartition: () => [samples] },
  ])
  expect([...family!.read()].filter((sample) => sample !== null)).toEqual(samples)
})

it('can pause after each sample, and reads each partition at one instant', () => {
  const samples = [jobs('a', 1), jobs('b', 2)]
  const [family] = serviceMetrics([
    { metrics: [metric], samplesByPartition: () => [samples, [jobs('a', 4)]] },
  ])
  const read = Array.from(family!.read(), (sample) => {
    samples.length = 0
    return sample
  })
  expect(read).toEqual([null, null, null, jobs('a', 5), jobs('b', 2)])
})
