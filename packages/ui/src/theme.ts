import { Store } from "./data/store.js";

export type Theme = "system" | "light" | "dark";

const KEY = "steppe.theme";

export const theme = new Store<Theme>((localStorage.getItem(KEY) as Theme | null) ?? "system");

export function applyTheme(): void {
  const show = (choice: Theme): void => {
    if (choice === "system") delete document.documentElement.dataset["theme"];
    else document.documentElement.dataset["theme"] = choice;
    localStorage.setItem(KEY, choice);
  };
  show(theme.get());
  theme.subscribe(show);
}

const preference = matchMedia("(prefers-color-scheme: dark)");

const isDark = (): boolean => theme.get() === "dark" || (theme.get() === "system" && preference.matches);

/**
 * Whether the effective theme is dark, for canvas and terminal colours. It follows the user's and the system's choice.
 */
export const dark = new Store(isDark());

theme.subscribe(() => dark.set(isDark()));
preference.addEventListener("change", () => dark.set(isDark()));
