import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices()
})
afterAll(() => broker.stop())

it('serves /docs with a policy that allows no other origin and no inline code', async () => {
  const response = await fetch(`${broker.httpUrl}/docs`)
  const policy = response.headers.get('content-security-policy')
  expect(response.headers.get('content-type')).toBe('text/html; charset=utf-8')
  expect(policy).toContain("default-src 'none'")
  expect(policy).not.toMatch(/unsafe-|https?:|\*/)
  expect(await response.text()).not.toMatch(/https?:/)
})

it('serves every asset that /docs loads by a relative URL, and lists none of them in the OpenAPI document', async () => {
  const page = await (await fetch(`${broker.httpUrl}/docs`)).text()
  const assets = []
  for (const [, path] of page.matchAll(/(?:src|href)="(docs\/[^"]+)"/g)) {
    const response = await fetch(`${broker.httpUrl}/${path}`)
    assets.push([response.status, response.headers.get('content-type'), await response.text()])
  }
  expect(assets).toEqual([
    [200, 'text/css; charset=utf-8', expect.stringContaining('.swagger-ui')],
    [200, 'text/javascript; charset=utf-8', expect.stringContaining('SwaggerUIBundle')],
    [200, 'text/javascript; charset=utf-8', expect.stringContaining('validatorUrl: null')],
  ])
  const { paths } = (await (await fetch(`${broker.httpUrl}/openapi.json`)).json()) as { paths: object }
  expect(Object.keys(paths).filter((path) => path.startsWith('/docs'))).toEqual(['/docs'])
})

it('serves no other files under /docs', async () => {
  for (const name of ['LICENSE', '..%2Fmillrace.js'])
    expect((await fetch(`${broker.httpUrl}/docs/${name}`)).status).toBe(404)
})
