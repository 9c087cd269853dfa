/** Replaces `<style>`, which the Content Security Policy blocks, with a constructed style sheet, which it allows. */
class AdoptedStyle extends HTMLElement {
  readonly #styles = new CSSStyleSheet();

  override get textContent(): string {
    return "";
  }

  override set textContent(text: string) {
    this.#styles.replaceSync(text);
  }

  connectedCallback(): void {
    document.adoptedStyleSheets = [...document.adoptedStyleSheets, this.#styles];
  }

  disconnectedCallback(): void {
    document.adoptedStyleSheets = document.adoptedStyleSheets.filter((sheet) => sheet !== this.#styles);
  }
}

const NAME = "steppe-style";

/** Creates an element whose `style` attribute is applied through the CSSOM, because the policy blocks inline styles. */
function createElement(name: string): HTMLElement {
  if (customElements.get(NAME) === undefined) customElements.define(NAME, AdoptedStyle);
  return styledByScript(Document.prototype.createElement.call(document, name.toLowerCase() === "style" ? NAME : name));
}

function styledByScript(element: HTMLElement): HTMLElement {
  element.setAttribute = (attribute, value) => {
    if (attribute === "style") element.style.cssText = value;
    else Element.prototype.setAttribute.call(element, attribute, value);
  };
  element.cloneNode = (deep) => styledByScript(Node.prototype.cloneNode.call(element, deep) as HTMLElement);
  return element;
}

/** A `document` for a library that writes inline styles. The elements that it creates comply with the policy. */
export function documentWithoutInlineStyles(): Document {
  return new Proxy(document, {
    get(target, key) {
      if (key === "createElement") return createElement;
      const value: unknown = Reflect.get(target, key, target);
      return typeof value === "function" ? (value.bind(target) as unknown) : value;
    },
  });
}

/** Like `documentWithoutInlineStyles`, for code that uses the global `document` during `run`. */
export function withoutInlineStyles(run: () => void): void {
  Object.defineProperty(document, "createElement", { value: createElement, configurable: true });
  try {
    run();
  } finally {
    Reflect.deleteProperty(document, "createElement");
  }
}
