import { expect, it } from 'vitest'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import { recountRoute } from './recount-route.ts'

it('allows one concurrent recount per user', async () => {
  let startedCount = 0
  const isUnused = (): Promise<boolean> => new Promise(() => startedCount++)
  const route = recountRoute({ isUnused } as Parameters<typeof recountRoute>[0])
  const recount = (name: string) =>
    route.handle(
      httpRequest({
        principal: { ...ANONYMOUS, name },
        parameters: { namespace: name },
        query: { name: 'c' },
      }),
    )
  void recount('alice')
  void recount('bob')
  expect(await recount('alice')).toMatchObject({ status: 503 })
  expect(startedCount).toBe(2)
})
