import { expect, onTestFinished, test } from 'vitest'
import type { Webhook } from '../../sdk/javascript/src/generated/paths.ts'
import { type ConsolePage, useBrowser } from '../support/browser/console-page.ts'
import { WebhookReceiver } from '../support/fakes/webhook-receiver.ts'
import { PortalFixture } from '../support/fixtures/portal-fixture.ts'

const open = useBrowser()

async function start() {
  const [fixture, receiver] = await Promise.all([PortalFixture.start(), WebhookReceiver.open()])
  onTestFinished(async () => {
    await fixture.broker.stop()
    await receiver.close()
  })
  async function openPortal(): Promise<ConsolePage> {
    const ui = await open(fixture.url, null)
    await ui.page.goto((await fixture.createLink('acme')).url)
    return ui
  }
  const list = async () => (await fixture.admin<{ webhooks: Webhook[] }>('GET', 'webhooks')).webhooks
  const ui = await openPortal()
  await ui.click('Add endpoint')
  await ui.fill({ URL: `${receiver.url}/hook` })
  return { fixture, receiver, ui, list, openPortal }
}

async function submit(ui: ConsolePage): Promise<void> {
  await ui.dialog.locator('[type=submit]').click()
  await ui.dialog.locator('[type=submit]').waitFor({ state: 'detached' })
}

test('adds, edits, rotates and resends once after a lost response', async () => {
  const { fixture, receiver, ui, list } = await start()
  await ui.loseResponse('/endpoints')
  await submit(ui)
  await ui.click('Edit')
  await ui.fill({ Events: 'some', 'Event types': 'a.paid b.paid' })
  await ui.loseResponse('')
  await submit(ui)
  await ui.click('Rotate')
  await ui.loseResponse('/rotate')
  await submit(ui)
  await ui.click('Done')
  expect(await list()).toMatchObject([{ event_types: ['a.paid', 'b.paid'], secrets: [{}, {}] }])

  await fixture.sendEvent('acme', 'a.paid', { number: 1 })
  await ui.click('Resend')
  await ui.loseResponse('/replay')
  await ui.page.getByRole('cell', { name: 'Delivered' }).nth(1).waitFor({ state: 'attached' })
  await submit(ui)
  await fixture.sendEvent('acme', 'a.paid', { number: 2 })
  expect((await receiver.waitForRequests('/hook', 3))[2]!.body).toContain('"number":2')
})

test('an edit or deletion of a stale copy reports a conflict', async () => {
  const { receiver, ui, list, openPortal } = await start()
  await submit(ui)
  ui.allowFailures(412)
  const colleague = await openPortal()
  await colleague.page.getByRole('link', { name: '/hook' }).click()
  for (const button of ['Edit', 'Delete']) {
    await ui.click(button)
    await colleague.click('Edit')
    await colleague.fill({ URL: `${receiver.url}/${button}` })
    await submit(colleague)
    expect(await ui.submitForError()).toMatch(/changed or deleted after you opened/)
    await ui.click('Cancel')
    for (const each of [ui, colleague]) await each.see(`${receiver.url}/${button}`)
  }
  expect(await list()).toHaveLength(1)
})

test('keeps the keyboard focus after each change', async () => {
  const { ui } = await start()
  await submit(ui)
  await ui.see('No deliveries yet')
  await ui.page.locator('main:focus').waitFor()
  for (const [button, focused] of [
    ['Edit', 'Edit'],
    ['Pause', 'Resume'],
  ] as const) {
    await ui.click(button)
    await submit(ui)
    await ui.page.locator('button:focus', { hasText: focused }).waitFor()
  }
  ui.allowFailures(404)
  await ui.click('Delete')
  await submit(ui)
  await ui.see('No endpoints yet')
  await ui.page.locator('main:focus').waitFor()
})

test('finds an attempt by its shortened ID, and says that its request is rebuilt', async () => {
  const { fixture, ui } = await start()
  await submit(ui)
  for (const type of ['first', 'second']) await fixture.sendEvent('acme', type, {})
  await ui.row('second').waitFor()
  const shown = await ui.row('first').locator('code').innerText()
  expect(shown).toContain('…')
  await ui.fill({ 'Find by message ID': shown }, ui.page)
  await ui.row('second').waitFor({ state: 'detached' })
  await ui.row('first').getByText('Delivered').click()
  await ui.see('rebuilt with the current settings')
  await ui.audit('portal-attempt')
})
