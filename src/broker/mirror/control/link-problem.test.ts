import { expect, it } from 'vitest'
import { errorProblem, warningProblem, worstOf } from './link-problem.ts'

it('worstOf lists errors first, and reports how many problems it omits', () => {
  const problems = [
    warningProblem('topic', 'a', ''),
    errorProblem('topic', 'b', ''),
    errorProblem('topic', 'c', ''),
  ]
  expect(worstOf(problems, 3).map(({ name }) => name)).toEqual(['b', 'c', 'a'])
  expect(worstOf(problems, 2)).toMatchObject([
    { name: 'b' },
    { severity: 'error', type: 'link', message: '2 more problems are not listed' },
  ])
})
