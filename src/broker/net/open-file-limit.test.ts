import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { builtFile } from '../../../test/support/runtime/package-root.ts'

/** Evaluates an expression against the built module in a child process with the given `ulimit -n`. */
function evaluateWithFileLimit(openFiles: number, expression: string): unknown {
  const module = JSON.stringify(builtFile('src/broker/net/open-file-limit.js'))
  const script = `import(${module}).then((module) => console.log(JSON.stringify(${expression})))`
  const limited = ['-c', `ulimit -n ${openFiles}; exec "$0" -e "$1"`, process.execPath, script]
  return JSON.parse(execFileSync('sh', limited, { encoding: 'utf8' }))
}

test('reads the open file limit of the process', () => {
  expect(evaluateWithFileLimit(123, 'module.openFilesMax()')).toBe(123)
})

test('budgets only unused file descriptors and reserves a share for logs', () => {
  const budget = `(({ capacity, shares, ...budget }) => ({
    capacity, shares, connections: module.processDescriptorBudget().limit('connection'),
  }))(module.processDescriptorBudget())`
  const { capacity, shares, connections } = evaluateWithFileLimit(256, budget) as {
    capacity: number
    shares: { log: number; connection: number; other: number }
    connections: number
  }
  expect(capacity).toBeGreaterThan(150)
  expect(capacity).toBeLessThan(256 - 24)
  expect(connections).toBe(capacity - shares.log - shares.other)
  expect(connections).toBeGreaterThan(shares.connection)
})
