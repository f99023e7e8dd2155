//go:build e2e

package console

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"varve/internal/test/testwait"
)

var pictures = flag.String("pictures", "", "directory for a picture of each page")

// patience is how long a step may take on a busy machine.
const patience = time.Minute

// The widths of the window, in pixels.
const (
	desk  = 1200
	phone = 390
)

// What the page and Chromium's log say when a broker has been too slow for the console.
const (
	lateOnPage = "has not answered in time"
	lateInLog  = "status of 504"
)

// A browser is one tab of Chromium.
type browser struct {
	t    *testing.T
	ctx  context.Context
	root string // the address of the console

	mu         sync.Mutex
	complaints []string
}

// startBrowser starts the chromium on the PATH. chromedp turns its sandbox off only for root.
func startBrowser(t *testing.T) *browser {
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("%v: install Debian's package chromium, or put a link of that name on the PATH", err)
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(program), chromedp.DisableGPU,
		chromedp.StartTimeout(patience), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-quic", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")) // it asks for no name

	b := &browser{t: t}
	allocator, endBrowser := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, endTab := chromedp.NewContext(allocator, chromedp.WithListener(b.hear))
	b.ctx = ctx
	t.Cleanup(func() {
		endTab()
		endBrowser()
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, complaint := range b.complaints {
			t.Errorf("Chromium complains: %s", complaint)
		}
	})

	// The browser lives as long as the context of its first step.
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(desk, 760)); err != nil {
		t.Fatal(err)
	}
	return b
}

// hear notes errors of scripts, and those in the browser's log: what the policy has blocked, files
// that are missing, and wrong attributes. A page that was late is no error: settle reloads it.
func (b *browser) hear(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.complaints = append(b.complaints, fmt.Sprintf("%+v", e.ExceptionDetails))
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError && !strings.Contains(e.Entry.Text, lateInLog) {
			b.complaints = append(b.complaints, e.Entry.Text+" "+e.Entry.URL)
		}
	}
}

// checkThatInlineScriptsAreBlocked also shows that the test hears of what the policy blocks.
func (b *browser) checkThatInlineScriptsAreBlocked() {
	ran, err := run(b, chromedp.Evaluate[bool](`document.body.setAttribute('onclick', 'window.ran = true');
		document.body.click(); window.ran === true`))
	if err != nil || ran {
		b.t.Fatalf("an inline script runs (%v)", err)
	}
	b.awaitComplaint("inline event handler")
}

// awaitComplaint waits until Chromium complains with a text, which then does not fail the test.
func (b *browser) awaitComplaint(text string) {
	b.t.Helper()
	isExpected := func(complaint string) bool { return strings.Contains(complaint, text) }
	testwait.Until(b.t, patience, "Chromium complains of "+text, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		before := len(b.complaints)
		b.complaints = slices.DeleteFunc(b.complaints, isExpected)
		return len(b.complaints) < before
	})
}

func run[T any](b *browser, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx, action)
}

func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if _, err := run(b, chromedp.Steps(steps...)); err != nil {
		b.t.Fatal(err)
	}
}

func (b *browser) open(page string) {
	b.t.Helper()
	b.do(chromedp.Navigate(b.root + page))
	b.settle()
}

// settle waits until the open page is whole. The scrubber comes later than the rest, and may move
// what a click aims at. On a busy machine a broker may be too slow for a page, which then says so:
// settle reloads it, as a person would.
func (b *browser) settle() {
	b.t.Helper()
	const mostReloads = 3
	for range mostReloads {
		b.await("the scrubber is there", `!document.querySelector('#scrubber > p.quiet')`)
		if !strings.Contains(b.text("main"), lateOnPage) {
			return
		}
		b.do(chromedp.Reload())
	}
}

// await waits until an expression is true on the open page. what names the condition.
func (b *browser) await(what, expression string) {
	b.t.Helper()
	isTrue := func() bool {
		is, _ := run(b, chromedp.Evaluate[bool](expression))
		return is // an error comes from a page that is being replaced
	}
	if !testwait.Poll(patience, 20*time.Millisecond, isTrue) {
		b.t.Fatalf("not within %v: %s. The page says:\n%.2000s", patience, what,
			strings.Join(strings.Fields(b.text("main")), " "))
	}
}

// follow does a step that leads to another page, and waits until that has loaded.
func (b *browser) follow(step chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	if _, err := chromedp.RunResponse(ctx, step); err != nil {
		b.t.Fatal(err)
	}
	b.settle()
}

func (b *browser) click(selector string) {
	b.t.Helper()
	b.follow(chromedp.Click(chromedp.CSS(selector)))
}

func (b *browser) fill(selector, text string) {
	b.t.Helper()
	b.do(chromedp.SendKeys(chromedp.CSS(selector), text))
}

// text returns that of the first element that a selector finds; empty: there is none.
func (b *browser) text(selector string) string {
	script := fmt.Sprintf("document.querySelector(%q)?.textContent ?? ''", selector)
	text, _ := run(b, chromedp.Evaluate[string](script))
	return text // an error comes from a page that is being replaced
}

// see waits until the first element that a selector finds has a text.
func (b *browser) see(selector, want string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%s has %q", selector, want),
		fmt.Sprintf("document.querySelector(%q)?.textContent.includes(%q)", selector, want))
}

// reloadUntil opens a page again and again, until the first element that a selector finds has a
// text.
func (b *browser) reloadUntil(page, selector, want string) {
	b.t.Helper()
	testwait.Poll(patience, 200*time.Millisecond, func() bool {
		b.open(page)
		return strings.Contains(b.text(selector), want)
	})
	b.see(selector, want)
}

// look checks that the open page fits on a phone and follows the choice of light or dark. It saves
// its pictures if they are wanted.
func (b *browser) look(name string) {
	b.t.Helper()
	b.lookIn(name+"-wide-dark", "dark")
	b.lookIn(name+"-wide-light", "light")

	b.resize(phone)
	fits, err := run(b, chromedp.Evaluate[bool]("document.documentElement.scrollWidth <= innerWidth"))
	if err != nil || !fits {
		b.t.Errorf("%s is wider than a phone (%v)", name, err)
	}
	b.lookIn(name+"-phone-dark", "dark")
	b.lookIn(name+"-phone-light", "light")
	b.resize(desk)
}

// resize gives the window a width, and waits until the page has it.
func (b *browser) resize(width int64) {
	b.t.Helper()
	b.do(chromedp.EmulateViewport(width, 760))
	b.await("the page has its new width", fmt.Sprint("innerWidth === ", width))
}

// lookIn shows the open page in a scheme of colours: light or dark.
func (b *browser) lookIn(name, scheme string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
	if err != nil {
		b.t.Fatal(err)
	}

	const isDark = `getComputedStyle(document.body).backgroundColor.match(/\d+/g).every(part => part < 128)`
	b.await(name+" is "+scheme, fmt.Sprint(isDark+" === ", scheme == "dark"))

	if *pictures == "" {
		return
	}
	picture, err := run(b, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile(filepath.Join(*pictures, name+".png"), picture, 0o644)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}
