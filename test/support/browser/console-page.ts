import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest'
import { IS_FULL_SIZE } from '../runtime/test-size.ts'
import { checkCommandSyntax } from './check-command-syntax.ts'
import { launchChromium } from './chromium.ts'

const AXE_SOURCE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
const DESKTOP = { width: 1280, height: 800 }
const PHONE = { width: 360, height: 740 }

/** Text that would create an element and run a script if a page treated it as HTML. */
export const MARKUP = '<img src=x onerror="alert(1)">'

/** Form values by field label: text, the label or value of an option, or the state of a checkbox. */
type FieldValues = Readonly<Record<string, string | boolean>>

/**
 * Runs Chromium for the tests of one file. Returns a function that opens the console of the broker at `httpUrl`.
 * With a null `path`, the tab stays blank.
 * A test fails on any console error, CSP violation, request to another origin or unexpected failed request.
 */
export function useBrowser(): (
  httpUrl: string,
  path?: string | null,
  options?: BrowserContextOptions,
) => Promise<ConsolePage> {
  let browser: Browser
  beforeAll(async () => {
    browser = await launchChromium()
  })
  afterAll(() => browser.close())
  return async (httpUrl, path = '', options = {}) => {
    const context = await browser.newContext({
      viewport: DESKTOP,
      timezoneId: 'Asia/Tokyo',
      ignoreHTTPSErrors: true,
      ...options,
    })
    onTestFinished(() => context.close())
    const page = await context.newPage()
    const ui = new ConsolePage(page, httpUrl)
    if (path !== null) await ui.goto(path)
    return ui
  }
}

/** A browser tab with the web console. Finds elements by role and name, as a user does. */
export class ConsolePage {
  readonly page: Page
  readonly #httpUrl: string
  readonly #allowedFailures: string[] = []

  constructor(page: Page, httpUrl: string) {
    this.page = page
    this.#httpUrl = httpUrl
    const errors: string[] = []
    page.on('pageerror', (error) => errors.push(error.stack ?? error.message))
    page.on('console', (message) => {
      const text = message.text()
      if (message.type() === 'error' && !this.#allowedFailures.some((part) => text.includes(part)))
        errors.push(`${text} (${message.location().url})`)
    })
    page.on('request', (request) => {
      const url = request.url()
      if (url.startsWith('http') && !url.startsWith(`${httpUrl}/`)) errors.push(`request to ${url}`)
    })
    onTestFinished(async ({ task }) => {
      if (task.result?.state === 'fail') console.error(await page.locator('body').innerText())
      await page.close()
      expect(errors).toEqual([])
    })
  }

  /** Accepts failed requests from now on: those with one of these HTTP statuses, or network errors. */
  allowFailures(...kinds: readonly (number | 'network')[]): void {
    this.#allowedFailures.push(
      ...kinds.map((kind) => (kind === 'network' ? 'net::ERR_' : `status of ${kind}`)),
    )
  }

  /** Opens a page by the part of its URL after `#/`. */
  async goto(path: string): Promise<void> {
    await this.page.goto(`${this.#httpUrl}/console/#/${path}`)
  }

  /** Signs in with a user name and password, or with an API key or JWT alone. */
  async signIn(userOrToken: string, password?: string): Promise<void> {
    await this.click(password === undefined ? 'API key or JWT' : 'Password')
    const values =
      password === undefined
        ? { 'API key or JWT': userOrToken }
        : { 'User name': userOrToken, Password: password }
    await this.fill(values, this.page)
    await this.click('Sign in')
    await this.page.getByRole('button', { name: 'Sign out' }).waitFor()
  }

  get dialog(): Locator {
    return this.page.getByRole('dialog')
  }

  /** Returns the first table row that contains `text`. */
  row(text: string | RegExp): Locator {
    return this.page.getByRole('row').filter({ hasText: text }).first()
  }

  /** Waits until `text` is visible. */
  see(text: string | RegExp, within: Locator | Page = this.page): Promise<void> {
    return within.getByText(text).filter({ visible: true }).first().waitFor()
  }

  /** Clicks the first button or link with exactly this name. */
  click(name: string, within: Locator | Page = this.page): Promise<void> {
    const options = { name, exact: true }
    return within.getByRole('button', options).or(within.getByRole('link', options)).first().click()
  }

  async fill(values: FieldValues, within: Locator | Page = this.dialog): Promise<void> {
    for (const [label, value] of Object.entries(values)) {
      const field = within
        .getByLabel(label, { exact: true })
        .and(this.page.locator('input, select, textarea'))
      if (typeof value === 'boolean') await field.setChecked(value)
      else if (await field.evaluate((element) => element.tagName === 'SELECT'))
        await field.selectOption(value)
      else await field.fill(value)
    }
  }

  /** Opens the dialog of an action, fills it in and submits it. Resolves to the CLI command that it showed. */
  async act(button: string, values: FieldValues = {}, within?: Locator): Promise<string> {
    await this.click(button, within)
    await this.fill(values)
    return this.submit()
  }

  /** Submits the open dialog, and resolves to the error that it shows. */
  async submitForError(): Promise<string> {
    await this.dialog.locator('[type=submit]').click()
    return this.dialog.locator('.dialog-footer [role=alert]').innerText()
  }

  /** Submits the open dialog, and drops the response to the change whose URL ends with `suffix`. */
  async loseResponse(suffix: string): Promise<void> {
    this.allowFailures('network')
    await this.page.route(
      ({ pathname }) => pathname.endsWith(suffix),
      async (route) => {
        const request = route.request()
        if (request.method() === 'GET' || request.postData()?.includes('"dry_run":true'))
          return route.continue()
        expect((await route.fetch()).ok()).toBe(true)
        await route.abort()
      },
    )
    expect(await this.submitForError()).toContain('not responding')
    await this.page.unrouteAll()
  }

  /** Selects all rows of the table. Resolves to the bar with the bulk actions. */
  async selectAll(): Promise<Locator> {
    await this.fill({ 'Select all': true }, this.page)
    return this.page.getByRole('group', { name: 'Selected rows' })
  }

  /**
   * Checks the open dialog's CLI command and, at full size, its accessibility. Then submits the dialog and expects
   * success. Resolves to the command.
   */
  async submit(): Promise<string> {
    if (IS_FULL_SIZE) await this.checkAccessibility('document.querySelector("dialog")')
    // The visible text can be shortened, so take what the copy button writes.
    const command = await this.page.evaluate<string>(`new Promise((writeText) => {
      Object.defineProperty(navigator, 'clipboard', { value: { writeText }, configurable: true })
      document.querySelector('dialog [aria-label="CLI command"] [aria-label="Copy command"]').click()
      delete navigator.clipboard
    })`)
    await checkCommandSyntax(command)
    await this.dialog.locator('[type=submit]').click()
    await this.dialog
      .locator('.dialog-footer:not(:has([role=alert])) [type=submit]')
      .waitFor({ state: 'detached' })
    expect(await this.dialog.locator('.dialog-footer [role=alert]').allInnerTexts()).toEqual([])
    return command
  }

  /**
   * Waits for the page to load, and checks that it fits in dark mode at 360 px and in light mode at 1280 px. At full
   * size, also checks both views with axe, which takes a third of these tests' time.
   * If MILLRACE_SCREENSHOTS names a directory, saves both views there.
   */
  async audit(name: string): Promise<void> {
    const { page } = this
    await page.locator('h1').waitFor()
    await page.locator('.skeleton').first().waitFor({ state: 'detached' })
    for (const [colorScheme, viewport] of [
      ['dark', PHONE],
      ['light', DESKTOP],
    ] as const) {
      await page.emulateMedia({ colorScheme })
      await page.setViewportSize(viewport)
      const directory = process.env['MILLRACE_SCREENSHOTS']
      if (directory)
        await page.screenshot({
          path: join(directory, `${name}-${colorScheme}.png`),
          fullPage: true,
          caret: 'initial',
        })
      if (IS_FULL_SIZE) await this.checkAccessibility()
      expect(await page.evaluate('document.documentElement.scrollWidth'), `width of ${name}`).toBe(
        viewport.width,
      )
    }
  }

  /** Checks the element that the expression `root` selects with axe. */
  async checkAccessibility(root = 'document'): Promise<void> {
    // The content security policy would block a script tag.
    if (await this.page.evaluate('window.axe === undefined')) await this.page.evaluate(AXE_SOURCE)
    const violations = await this.page.evaluate(`
      axe.run(${root}, { resultTypes: ['violations'], preload: false }).then(({ violations }) =>
        violations.flatMap(({ id, nodes }) => nodes.map((node) => [id, node.html, node.failureSummary])))`)
    expect(violations).toEqual([])
  }
}
